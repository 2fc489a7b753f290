"""The control socket, a Unix socket for managing a running process: its requests, replies and handlers. No I/O.

Start with `control` for the requests, and then `node_handler`. The loose modules dispatch requests and hold what
the subjects share. The socket itself is in `cluster.process.control_socket`.
"""
