"""Finds out whether a client has missed payments, and lets its owner end the hold that follows."""
