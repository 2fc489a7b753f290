"""A seller's set-up: the channel wallet and the web server that follow a pairing."""
