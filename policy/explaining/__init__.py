"""Profiles and verdicts in words, and the reference of the policy language."""
