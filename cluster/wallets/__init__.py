"""Wallet definitions: charters, signature schemes, spending routes and backups."""
