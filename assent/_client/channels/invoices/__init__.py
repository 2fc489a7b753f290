"""A channel wallet's own invoices: making them, and learning which are paid.

Start with `invoices` for making one, and with `receiving` for learning that it is paid. Paying somebody else's
invoice is in `assent._client.channels.payments`.
"""
