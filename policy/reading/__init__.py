"""From a parsed tree to a typed profile. Every fault has its line and its path."""
