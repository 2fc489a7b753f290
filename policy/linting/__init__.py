"""Checks for likely mistakes in one profile or in a wallet's set of profiles.

Start with `profile` for one profile, and with `together` for a set. A mistake that makes a profile invalid is
refused in `policy.reading` instead.
"""
