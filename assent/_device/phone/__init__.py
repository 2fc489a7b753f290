"""What a computer does for phones: the gateway, the app's files, the link, and their checks.

Start with `gateway`. The gateway's server and the app's logic are in `cluster.features.phone`, and the answers to a
phone's wallet requests are in `assent.phone`.
"""
