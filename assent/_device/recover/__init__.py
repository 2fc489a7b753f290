"""Recovery of a node, coordinator, client or approver from a seed phrase.

A node is restored by `from_backups` or `from_store`, and `common` has what all recoveries share. Taking a new seed
phrase is in `assent._device.renewal`.
"""
