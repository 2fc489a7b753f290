"""Audit rule N4, that spending stayed within the policies, with a model of budgets of its own.

Start with `spending`. The budgets that a node enforces are in `policy.budget`.
"""
