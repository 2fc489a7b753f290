"""`assent prove`: proofs of an address and of reserves."""
