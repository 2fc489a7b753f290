"""Evidence of misbehaviour: signed messages that anyone can verify offline.

Start with `proof`, which verifies evidence, and with `file` for its format.
"""
