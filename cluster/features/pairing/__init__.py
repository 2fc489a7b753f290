"""Starts a cluster by pairing its devices, and admits newcomers to it."""
