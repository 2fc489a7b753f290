"""Tests that a phone can load the app and reach the gateway, by doing what its browser does.

Start with `running`, which runs them all.
"""
