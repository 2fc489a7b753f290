"""Proofs of an address and of reserves (BIP 322): ask the nodes for one, and check one."""
