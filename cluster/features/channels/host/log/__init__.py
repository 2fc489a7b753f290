"""How the host extends a wallet's channel log: the next entry, the rounds of orders to members, and their reports."""
