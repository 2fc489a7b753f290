"""Paying invoices through channels: choosing the way, storing the order, and driving it."""
