"""Pay Lightning invoices through submarine swaps."""
