"""A channel wallet's own invoices: making them, and learning which are paid."""
