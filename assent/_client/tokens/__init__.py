"""The tokens with which programs use a client's wallet service."""
