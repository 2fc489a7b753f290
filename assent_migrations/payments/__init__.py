"""Turns what a client stored about payments outside its log, up to release 14, into records.

Start with `steps`. `assent_migrations.old_payments` notices such payments, and only then loads this package.
"""
