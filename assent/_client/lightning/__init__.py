"""Reads Lightning invoices and addresses, and pays an invoice through a submarine swap.

Start with `payment`. `offers` is about a swap provider's offer, not BOLT 12. Payments through the wallet's own
channels are in `assent._client.channels.payments`.
"""
