"""Reads what earlier releases stored, and returns today's types. No other package knows an old format.

Each loose module handles one kind of stored thing. Start with `record_kinds` and `layouts`, which read old records.
"""
