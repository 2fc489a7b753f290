"""Proofs that addresses are the wallet's: texts signed by BIP 322."""
