"""The state of payments: their records, the index of these, and the pure state machine (docs/internals/payments.md)."""
