"""The tokens with which programs use a client's wallet service.

Start with `tokens`. The check of a request's token over HTTP is in `assent.http`.
"""
