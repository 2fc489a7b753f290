"""`assent start` and `assent join`: from nothing to a first address."""
