"""The keys, scripts and transactions of simple Taproot channels (BOLT 3)."""
