"""What a party's data directory knows about the members and their changes."""
