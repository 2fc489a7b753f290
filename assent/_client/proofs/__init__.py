"""Proofs of an address and of reserves (BIP 322): ask the nodes for one, and check one.

Start with `address` or `reserves` for making a proof, and with `checking` for checking one. BIP 322 itself is in
`taproot.messages`.
"""
