"""The rules for changes of policy and proposals to all nodes: what changes, and who must consent."""
