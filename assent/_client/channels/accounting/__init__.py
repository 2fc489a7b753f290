"""Books what moved through channels, and deletes old history."""
