"""Paying Lightning invoices by submarine swaps: the whole job, and each of its steps."""
