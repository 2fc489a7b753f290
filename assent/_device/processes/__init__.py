"""Starting, supervising and stopping a device's processes, and their logs."""
