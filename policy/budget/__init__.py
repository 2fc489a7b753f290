"""What was signed away, and the clock that budgets go by."""
