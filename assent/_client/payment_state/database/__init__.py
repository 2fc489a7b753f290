"""The tables of a wallet database that index payments. The record log is the truth, and rebuilds them."""
