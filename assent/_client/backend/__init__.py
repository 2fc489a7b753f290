"""The chain backend: choosing it, explaining its failures, and reporting a sync's progress."""
