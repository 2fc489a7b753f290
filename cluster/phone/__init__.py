"""A phone as a device of the cluster: its seat at the joining table, its running node or person, its journal."""
