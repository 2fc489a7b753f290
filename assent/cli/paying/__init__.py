"""The commands that have a transaction signed: `pay`, `sign` and `psbt`."""
