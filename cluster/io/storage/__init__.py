"""Local storage: the data directory, its lock, private files and the record log. Start with `store`.

This package does not encrypt. Secrets are sealed (`cluster.protocol.keys.sealed`) before they are stored here.
"""
