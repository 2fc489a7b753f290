"""Paying invoices through channels: choosing the way, storing the order, and driving it.

Start with `paying`, which a command calls, and then `driver`, which the wallet service also runs. The records and
states of these payments are in `assent._client.payment_state`, with those of all other payments.
"""
