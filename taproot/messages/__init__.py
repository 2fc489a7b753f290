"""Signed messages (BIP 322): which texts a wallet may sign, what it signs for them, and how to verify that."""
