"""Receiving addresses, and the lanes from which each client hands them out."""
