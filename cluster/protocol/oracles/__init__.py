"""What UTXO oracles sign, and the rules by which a node believes it (docs/internals/oracles.md)."""
