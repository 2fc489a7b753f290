"""Roster epochs: proposals to change the members, votes on them, and the chain of links that results."""
