"""A node's policies and grants, their changes, and the changes that other nodes announce. Start with `policies`."""
