"""Workflows that pay Lightning invoices by submarine swaps."""
