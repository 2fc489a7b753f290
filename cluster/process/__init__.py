"""Runs a node, coordinator or client as a process: data directory, event loop, connections and control socket.

Start with `driver`, the event loop. The other loose modules do the I/O around it, and harden the process. The
choice of features belongs in `cluster.main`.
"""
