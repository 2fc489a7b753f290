"""Makes a client's revocations and withdrawals outlast a restore of its folder (docs/internals/payments.md)."""
