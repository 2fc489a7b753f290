"""What all parties share: messages, records, rosters, keys, wallets and requests. It does no I/O.

Start with `machine` for the shape of every state machine, and then `messages` (sent) and `records` (stored).
"""
