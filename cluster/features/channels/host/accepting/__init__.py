"""Lets peers offer channels that they fund, tries an opening without committing to it, and accepts one.

Start with `accepting`. The negotiation that both kinds of opening share is in
`cluster.features.channels.host.opening`.
"""
