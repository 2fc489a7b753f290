"""The requests, replies and handlers of the control socket. Nothing here does I/O."""
