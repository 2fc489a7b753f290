"""Shows a node's policies, limits and payees, and takes its owner's changes to them. Start with `policies`."""
