"""The commands that have a transaction signed: `pay`, `sign` and `psbt`.

Start with `pay`. What it shares with `assent bump` and `assent cancel` is in `assent.cli.money`, and its Lightning
half is in `assent.cli.lightning.paying`.
"""
