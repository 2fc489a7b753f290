"""What the host keeps at the members about peers and fellow members: aliases, addresses and notes."""
