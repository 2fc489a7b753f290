"""Moves a wallet's coins to a successor wallet, within the nodes' policies.

Start with `move`.

When the successor's key is made, each of its nodes marks the old wallet as moved. A client or till refuses addresses
once it has seen two marks, which it learns only from a coordinator, and it never switches by itself. A payment is
split only if dry runs show that the nodes would refuse it; a policy that freezes or alerts answers no dry runs.
"""
