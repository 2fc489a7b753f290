"""Makes a channel wallet and opens its channels: the book, the funding and the reserve for forced closes.

`setup` makes the wallet. Start with `opening` for a channel that we fund, and with `accepting` for one that a peer
funds.
"""
