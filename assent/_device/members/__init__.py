"""Workflows that show and change the members of a cluster."""
