"""The bodies of the board's statements, and of the messages about members, policies and freezes.

Every kind of statement also needs a row in `cluster.protocol.board.table`.
"""
