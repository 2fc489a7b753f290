"""Runs a node, coordinator or client as a process: data directory, event loop, connections and control socket."""
