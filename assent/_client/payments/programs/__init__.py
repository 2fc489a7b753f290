"""The payments of programs, which are accepted at once and drafted later by the wallet service.

Start with `accepting`, and then `queued`. The routes that call them are in `assent.http`.
"""
