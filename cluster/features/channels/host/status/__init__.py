"""What the host tells clients about channels and money. Clients verify only the certified state in it."""
