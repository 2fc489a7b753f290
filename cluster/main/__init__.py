"""Assembles each kind of process from the core and the features.

Start with `serving_node` or `serving_coordinator`. The event loop that they run is in `cluster.process`.
"""
