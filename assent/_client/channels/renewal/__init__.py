"""Replaces a channel by a successor with the same peer."""
