"""Shows the cluster's members and their open changes, and takes an owner's replies. Start with `member_verbs`."""
