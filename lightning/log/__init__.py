"""The log of a channel wallet: its state, the steps that change it, and what members promise about them.

Start with `state` and `steps`, and then `validator`, which applies an entry by the rules of the other modules.
`promises` says what a member may acknowledge or sign. The host proposes entries in
`cluster.features.channels.host.log`.
"""
