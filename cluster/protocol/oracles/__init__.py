"""What UTXO oracles sign, and the rules by which a node believes it (docs/internals/records-and-time.md)."""
