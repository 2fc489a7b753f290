"""Summarises a node for its status, its notifications and the phone app. Start with `node_facts`."""
