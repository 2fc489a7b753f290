"""Pays invoices through a wallet's channels, from the client's request to the proof of its end."""
