"""The onions of BOLT 4: packets, the payloads in them, and failures on their way back."""
