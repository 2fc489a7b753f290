"""Reads what earlier releases stored, and returns today's types. No other package knows an old format."""
