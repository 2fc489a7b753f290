"""UTXO oracles: running one, relaying what it signs, and following a wallet by it."""
