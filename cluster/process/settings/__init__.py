"""Reads, writes and edits a data directory's `config.yaml`. Start with `config`."""
