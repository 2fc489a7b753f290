"""Each node's own judgement: facts in, a verdict with reasons out.

This package decides and explains; it never asks, stores, sends or looks at a clock. What is true (the spend, the
wallet, the owner's answer, the budgets, the time) is an argument, and what must be remembered is in the answer.
"""
