"""The ledger of signed spends that spending limits are checked against, and the clock that those limits use."""
