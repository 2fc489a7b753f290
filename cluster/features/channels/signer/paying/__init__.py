"""A member's verdicts on money that moves through channels: payments, receipts and forwards.

Start with `payments`. The policy's rules for them are in `policy.judging.lightning`, and what loop outs owe a
member is in `cluster.features.channels.signer.loans`.
"""
