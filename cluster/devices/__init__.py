"""The state machines of clients and approvers. They trust only what they can verify."""
