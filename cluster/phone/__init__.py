"""A phone as a device of the cluster: pairing, its node or approver, and its storage."""
