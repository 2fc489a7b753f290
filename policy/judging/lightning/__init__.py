"""The rules for channels, and for payments, forwards and loop outs through them.

The rules for swaps, which are spends on the chain, are in `policy.judging.swapping`.
"""
