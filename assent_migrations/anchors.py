"""The anchor file until release 15: one slot of today's layout, under another name."""

MAGIC = b"assent/anchor/1"
SIZE = 91
