"""What a machine remembers: one struct for each kind of record, in a chain."""
