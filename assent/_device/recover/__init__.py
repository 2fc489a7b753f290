"""Recovery of a node, coordinator, client or person from a seed phrase."""
