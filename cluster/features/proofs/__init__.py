"""Proofs that addresses are the wallet's: a node's part in signing texts by BIP 322 (see `taproot.messages`)."""
