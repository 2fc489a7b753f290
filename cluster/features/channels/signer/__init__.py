"""A node as a member of a channel wallet. Only nodes that have one load this package.

Start with `part`, then `handler` and `member`. The loose modules hold a member's state (`membership`), follow the
log and sign; only `secrets` uses the share. Each subpackage is one further duty. The rules of the log are in
`lightning.log`, and the threads and sockets are in `cluster.features.channels.process`.
"""
