"""Finds routes for a payment, and learns from those that fail."""
