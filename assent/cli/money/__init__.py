"""The commands that show and receive a wallet's funds, and those that bump or cancel a payment.

`assent pay` itself is in `assent.cli.paying`. What it shares with these commands is here, starting with `paying`
and `options`.
"""
