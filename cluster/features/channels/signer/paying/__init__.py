"""A member's verdicts on money that moves through channels: payments, receipts and forwards."""
