"""A node as a UTXO oracle, and as the user of oracles. It loads this package only if it is either."""
