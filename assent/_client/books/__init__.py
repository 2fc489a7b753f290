"""A wallet's accounts: its balance, coins, history and labels, and their export (docs/guides/keep-the-books.md).

`holdings` reads the balance and the history. `journal` lists the rows of the books, which `export` writes as CSV
and `pages` gives to a dashboard. A channel's book of locks is another thing, and is in `lightning.book`.
"""
