"""What a phone does before it is a member: pairing, admission, key generation and recovery."""
