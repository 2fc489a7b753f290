"""Parsers for the amounts, payees and CSV files that people type or export. Every front end uses them.

Start with `amounts` and `destinations`. Parsers that only a client needs are in `assent._client.parsing`.
"""
