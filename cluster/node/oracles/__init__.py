"""A node as the user of UTXO oracles. It loads this package only if a profile names any."""
