"""Balance, drafts, payments and invoices, which a phone or the dashboard asks of the wallet service and checks.

Start with `wallet_acts`, and then `drafts`. The wallet service answers in `assent.phone`.
"""
