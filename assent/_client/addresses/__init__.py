"""Receiving addresses, and the lanes from which each client hands them out.

Start with `addresses`, which hands out each address once. `payee_names` checks the name of a payee against the
nodes' lists. The rule that divides the indexes among clients is in `cluster.protocol.wallets.lanes`.
"""
