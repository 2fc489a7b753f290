"""Changes a client's store or writer, and rebuilds what derives from its log."""
