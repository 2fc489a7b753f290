"""A whole cluster on this machine with a private chain, for the demo and for trying the wallet."""
