"""Everything that stays on this machine: the data directory, its lock, private files, and the chain of records.

It is not a key store: what must be secret is sealed (`cluster.keys.sealed`) before it comes here.
"""
