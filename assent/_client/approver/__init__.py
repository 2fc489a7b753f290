"""The workflows of an approver, who approves payments and policy changes but holds no share.

Start with `approver`, which lists and answers requests. The approver's state machine is in
`cluster.devices.approver`, and the approvals of a node's owner are in `assent._device.approving`.
"""
