"""The commands that create, list, import and move wallets, and show their addresses.

Start with `wallets`. The commands for a wallet's balance and coins are in `assent.cli.money`.
"""
