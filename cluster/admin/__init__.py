"""The control socket, a Unix socket for managing a running process: its requests, replies and handlers. No I/O."""
