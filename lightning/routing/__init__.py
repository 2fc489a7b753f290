"""Finds routes for a payment, and learns from those that fail.

Start with `finding`. The graph that it searches is in `lightning.gossip`.
"""
