"""A node as a UTXO oracle, and as the user of oracles. It loads this package only if it is either.

Start with `handler` for the user, and with `coin_oracle` for the oracle.
"""
