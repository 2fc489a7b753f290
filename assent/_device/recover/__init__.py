"""Recovery of a node, coordinator, client or approver from a seed phrase."""
