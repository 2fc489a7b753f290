"""The public channels that peers tell us of (BOLT 7). We announce and relay nothing."""
