"""The record of signed spends, and the clock that budgets use."""
