"""Parses the values and payees that a user types or lists in a file.

Start with `payees`. The parsers that a phone needs too, for amounts, destinations and CSV files, are in
`cluster.protocol.inputs`.
"""
