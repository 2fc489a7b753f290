"""The workflows that set up a device by pairing: `assent start`, `assent join` and `assent offline join`."""
