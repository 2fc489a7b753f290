"""Moves a wallet's coins to a successor wallet, within the nodes' policies."""
