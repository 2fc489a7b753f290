"""How the amounts of a ready policy relate, both at set-up and in a later change."""

TIERS_BUDGET_FACTOR = 4
"""In the three tiers, the wallet's daily sum in `larger`, in that tier's largest payments. Each node allows half."""
