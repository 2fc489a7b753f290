"""Lightning channels as pure functions: BOLT messages and transactions, the certified log, and on-chain duties."""
