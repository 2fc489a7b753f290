"""Reads the files that people write: strict YAML, policy profiles, payee lists and time zone names.

Start with `files`. The other modules also edit a policy's text. config.yaml is read in `cluster.process.settings`.
"""
