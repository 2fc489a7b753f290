"""The state of payments: their records, the index of these, and the pure state machine (docs/internals/payments.md).

Start with `ledger`, and then `rules`. The loose modules read and update one wallet's payments for the workflows,
which are in `assent._client.payments`.
"""
