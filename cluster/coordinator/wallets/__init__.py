"""The coordinator's side of making a key, dealing it anew and testing it, and of recovering its wallets."""
