"""A wallet's log of events, and what finds the changes that belong in it."""
