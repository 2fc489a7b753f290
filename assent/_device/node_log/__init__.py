"""Lists what a node's record log says about payments, policies and members, for `assent node log` and `explain`."""
