"""Policy evaluation at a node: the active profiles, and the budgets, clock, grants and freezes that they depend on."""
