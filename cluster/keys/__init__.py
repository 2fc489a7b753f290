"""One seed, the keys that are derived from it, and how secrets are sealed at rest."""
