"""The state machine of payments: pure functions of their records and of the chain."""
