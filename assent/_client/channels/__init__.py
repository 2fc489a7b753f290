"""A client's workflows for Lightning channels: set-up, books, opening, listing, closing, payments and invoices.

The modules that every client loads import `lightning` and `cluster.features.channels.protocol` only when they ask a
host.
"""
