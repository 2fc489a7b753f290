"""Takes other people's payments from one channel to another, and lists what they earned.

Start with `forwarder`. The rules of a forward are in `lightning.log.forwarding`.
"""
