"""The bodies of the records that a node stores beside its journal: time, freezes, payees and what it saw of peers."""
