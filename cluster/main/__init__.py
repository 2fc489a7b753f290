"""Assembles each kind of process from the core and the features."""
