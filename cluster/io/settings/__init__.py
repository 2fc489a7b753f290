"""Reads the files that people write: strict YAML, policy profiles, payee lists and time zone names."""
