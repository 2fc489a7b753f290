"""Chooses the coins of a payment, and drafts its transaction.

Start with `drafting`. This package decides which coins may be spent; the search among them is in `taproot.choose`.
"""
