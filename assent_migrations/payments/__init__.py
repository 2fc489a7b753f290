"""Turns what a client stored about payments outside its log, up to release 14, into records. See `old_payments`."""
