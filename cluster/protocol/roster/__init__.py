"""The roster: the list of a cluster's nodes, coordinators, clients and approvers, with their public keys."""
