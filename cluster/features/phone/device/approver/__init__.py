"""The phone of an approver, who signs approvals and holds no share.

Start with `person`. The state machine that it drives is in `cluster.devices.approver`.
"""
