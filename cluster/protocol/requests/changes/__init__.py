"""The rules for changes of policy and proposals to all nodes: what changes, and who must consent.

Start with `policy_changes` for one node's policy, and with `payee_proposals` for a proposal to all nodes.
"""
