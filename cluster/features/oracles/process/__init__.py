"""The sockets, threads and files of oracles, provers and the nodes that follow them.

Start with `attester` for an oracle, `prover` for a coordinator, and `follower` for a node. The formats of what they
exchange are in `cluster.protocol.oracles`.
"""
