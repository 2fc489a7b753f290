"""Who exists: nodes, coordinators, clients and people, in one signed list."""
