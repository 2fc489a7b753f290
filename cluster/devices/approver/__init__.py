"""The state machine of an approver, a person who approves requests and holds no share."""
