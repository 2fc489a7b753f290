"""Parsing and verification of requests (spends, drills and policy changes) and of the signed replies to them."""
