"""Shows what a held client has missed, and lets its owner end the hold."""
