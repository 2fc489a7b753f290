"""Runs a user's instruction from its plan to its outcome.

Start with `command`. The options and the output of `assent pay` are in `assent.cli.paying`.
"""
