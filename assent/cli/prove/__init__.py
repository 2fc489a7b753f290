"""`assent prove`: proofs of an address and of reserves.

Start with `command`. The workflows are in `assent._client.proofs`.
"""
