"""Wallet definitions: charters, signature schemes, spend paths and backups."""
