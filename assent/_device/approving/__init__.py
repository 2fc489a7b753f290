"""An owner's approvals and grants at a running node.

Start with `approvals`. An approver, who has no node, uses `assent._client.approver`.
"""
