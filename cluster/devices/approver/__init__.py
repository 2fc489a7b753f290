"""The state machine of an approver, a person who approves requests and holds no share.

Start with `person`. The workflows that drive it are in `assent._client.approver`.
"""
