"""Pays invoices through a wallet's channels, from the client's request to the proof of its end.

Start with `payer`. The search for routes is in `lightning.routing`, and `cluster.features.channels.host.money`
joins paying with receiving.
"""
