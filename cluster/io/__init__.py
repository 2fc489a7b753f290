"""Files, databases and sockets, with a subpackage for each kind. `cluster.process` joins them to state machines."""
