"""Workflows of a client: paying, signing and watching. They never print or prompt."""
