"""Admits newcomers to a running cluster: the inviter's and the newcomer's state machines.

Start with `inviter` and `newcomer`. The relay that a coordinator runs for them is in
`cluster.features.pairing.process.relay`.
"""
