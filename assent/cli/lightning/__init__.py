"""The commands for Lightning invoices, and for paying them through a channel or a submarine swap.

`paying` is the Lightning half of `assent pay`. The commands that manage channels are in `assent.cli.channel`.
"""
