"""The public listener of the wallet service: a paywall (L402), Lightning addresses, and their pages for browsers."""
