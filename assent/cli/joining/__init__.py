"""The commands that create a wallet by pairing devices: `assent start` and `assent join`."""
