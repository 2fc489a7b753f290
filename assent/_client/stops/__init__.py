"""Makes a client's revocations and withdrawals outlast a restore of its folder.

Start with `sending`. Each becomes a signed statement on the board (`cluster.protocol.board`), which the nodes read
in `cluster.signer.node.requests.stopped_tags`.
"""
