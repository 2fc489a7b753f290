"""One question of a device and its answers: searches of the cluster, and calls to a host or a wallet service.

Start with `inquiries`, which holds a client's open questions.
"""
