"""Lightning channels that the nodes of a wallet hold together."""
