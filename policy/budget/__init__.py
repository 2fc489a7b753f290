"""The ledger of signed spends that spending limits are checked against (start with `book`), and their `clock`."""
