"""The onions of BOLT 4: packets, the payloads in them, and failures on their way back.

Start with `packet`. The encoding of a blinded path is in `taproot.lightning.blinded_paths`.
"""
