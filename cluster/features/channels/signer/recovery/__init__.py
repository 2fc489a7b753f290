"""A member's part when it has lost records, or when the host or the members change."""
