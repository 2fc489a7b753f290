"""The sockets, threads and files of oracles, provers and the nodes that follow them."""
