"""The pairing protocol, without I/O: devices agree on one plan, and their owners verify it by comparing codes."""
