"""The roster: the list of a cluster's nodes, coordinators, clients and approvers, with their public keys.

Start with `roster`. Changes of the roster are in `cluster.protocol.members`.
"""
