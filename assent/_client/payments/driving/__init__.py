"""Takes a stored payment to the nodes for its signature, and then to the network.

Start with `rounds`, which both a waiting command and the wallet service run. Asking the nodes for one signature is
in `assent._client.signing`.
"""
