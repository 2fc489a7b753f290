"""Remembers and finds the channel that replaces another in a renewal."""
