"""What a wallet is: its charter, its scheme, the ways to spend from it, its backup."""
