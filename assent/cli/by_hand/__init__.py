"""The commands that set up and run a cluster's processes one by one, without `assent start`."""
