"""Parsers for the amounts, payees and CSV files that people type or export. Every front end uses them."""
