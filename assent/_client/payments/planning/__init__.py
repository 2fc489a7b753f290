"""Turns an instruction into a plan: the records that it would add, which the user sees first.

Start with `plan` for the type, `starting` for a new payment, and `replacing` for a fee bump or a cancellation.
"""
