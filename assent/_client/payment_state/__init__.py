"""The state of payments: their records, the index of these, and the pure state machine (docs/design/payments.md)."""
