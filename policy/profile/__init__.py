"""The typed profile and its value types."""
