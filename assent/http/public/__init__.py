"""The public listener of the wallet service: a paywall (L402), Lightning addresses, and their pages for browsers.

Start with `app`. Anybody can call these routes, so those that need a token belong in `assent.http`.
"""
