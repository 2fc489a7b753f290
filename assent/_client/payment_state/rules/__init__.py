"""The state machine of payments: pure functions of their records and of the chain.

Start with `model` for the input, and then `machine`. Nothing that reads a file or a database belongs here.
"""
