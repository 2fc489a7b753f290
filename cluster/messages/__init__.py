"""What machines say to each other: one struct for each kind of letter, their table, and the way to bytes and back."""
