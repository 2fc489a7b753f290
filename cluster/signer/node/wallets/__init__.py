"""How a node gets a wallet, by key generation (`keygen`) or from copies, and shows that it can sign for it."""
