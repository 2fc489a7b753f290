"""Files, databases and sockets."""
