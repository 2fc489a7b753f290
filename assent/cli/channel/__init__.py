"""`assent channel`: the commands for Lightning channels.

`commands` is the group. The workflows are in `assent._client.channels`, and the commands that pay or make an
invoice are in `assent.cli.lightning`.
"""
