"""Parsers that turn a settings tree into a typed profile. Every error has a line and a path."""
