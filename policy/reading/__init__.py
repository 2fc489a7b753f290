"""Parsers that turn a settings tree into a typed profile. Every error has a line and a path.

Start with `profile`. The YAML text becomes a tree in `cluster.io.settings`.
"""
