"""How the host extends a wallet's channel log: the next entry, the rounds of orders to members, and their reports.

Start with `log_leader`. The log's state and rules are in `lightning.log`.
"""
