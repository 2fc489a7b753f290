"""Keeps members in step with each other, so that they can exit and claim without a host.

Start with `exchange`. The messages are carried by `cluster.features.channels.signer.fellows`.
"""
