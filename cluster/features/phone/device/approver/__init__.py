"""The phone of an approver, who signs approvals and holds no share."""
