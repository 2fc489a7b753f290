"""Commands that show, receive and move a wallet's funds."""
