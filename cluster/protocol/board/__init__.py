"""The board: the signed statements that all machines keep and pass on (docs/internals/members.md).

Start with `table` for the kinds, then `board` and `sync`. The bodies are in `cluster.protocol.messages.changes`.
"""
