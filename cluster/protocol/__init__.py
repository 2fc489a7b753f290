"""What all parties share: messages, records, rosters, keys, wallets and requests. It does no I/O."""
