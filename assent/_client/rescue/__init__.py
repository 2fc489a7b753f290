"""The rescue: an emergency sweep of a wallet to an address that its policies name."""
