"""The bodies of the board's statements, and of the messages about members, policies and freezes."""
