"""The rescue: an emergency sweep of a wallet to an address that its policies name.

`sweep` builds the transactions, and `rescue` has them signed and broadcasts them.

A rescue leaves behind omitted coins, immature coinbase outputs and coins worth less than their fee. It withdraws
only the queue of the client that requests it, and outbids only transactions that this client sent or that a
coordinator or its own node lists as signed. Requested from a node, it knows neither those nor which coins the
policies freeze. A standby, or a writer that has just lost its wallet database, replaces an unconfirmed payment that
it has never sent.
"""
