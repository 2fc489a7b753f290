"""The requests, replies and handlers of the Unix socket through which an owner controls a running process. No I/O."""
