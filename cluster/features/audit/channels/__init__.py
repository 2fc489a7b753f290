"""Audits channel wallets: rule N7 for their logs, and their payments for N4 and N6. It loads only if there is one.

Start with `rule`.
"""
