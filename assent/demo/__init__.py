"""A whole cluster on this machine with a private chain, for the demo and for trying the wallet.

Start with `demo`. `local_cluster` sets up the processes and `regtest` is the chain; tests and benchmarks use both.
"""
