"""The policy engine: judges a spend from given facts and returns a verdict with reasons.

`reading` parses a `profile`, and `judging.judge` applies it: start there. The loose modules are the result and its
conditions on the quorum. The state that a node keeps for judging is in `cluster.signer.judge`.

This package does no I/O and reads no clock. The spend, the wallet, the owner's reply, the spending history and
the time are arguments, and anything that the caller must store is part of the result.
"""
