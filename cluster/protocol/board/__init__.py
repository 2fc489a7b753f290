"""The board: the signed statements that all machines keep and pass on (docs/internals/members.md)."""
