"""A member's part when it has lost records, or when the host or the members change.

The host's side of the same events is in `cluster.features.channels.host.recovery`.
"""
