"""The host: the Lightning peer inside a coordinator. It proposes changes of state and is not trusted.

Start with `host`, then `wallet` and `channel`. Each subpackage is one of their jobs. The loose modules call those
jobs or hold what they share, such as `records` and `context`. The host does no I/O: its sockets are in
`cluster.features.channels.process`, and the rules that members check are in `lightning.log`.
"""
