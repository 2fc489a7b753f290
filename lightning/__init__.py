"""Lightning channels as pure functions: BOLT messages and transactions, the certified log, and on-chain duties.

Start with `group` and `terms`, and then `log`. The other loose modules are a channel's keys and book of locks, its
invoices, and its duties and claims on the chain (`duties`).

The encodings of invoices and offers, and the swap outputs, are in `taproot.lightning`, because nodes without
channels read them too. The host and the members that use this package are in `cluster.features.channels`.
"""
