"""Builds, signs and checks the package of the Android app.

Start with `__main__`, and then `package`.
"""
