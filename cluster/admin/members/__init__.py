"""Shows the cluster's members and the open changes to them, and takes an owner's replies."""
