"""A seller's set-up: the channel wallet and the web server that follow a pairing.

The web server that takes the payments is in `assent.http.public`.
"""
