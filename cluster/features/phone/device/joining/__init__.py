"""What a phone does before it is a member: pairing, admission, key generation and recovery.

Start with `setup`. The protocols, which computers run too, are in `cluster.features.pairing.protocol`.
"""
