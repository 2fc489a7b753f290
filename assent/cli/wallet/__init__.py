"""The commands that create, list, import and move wallets, and show their addresses."""
