"""The commands that approve, reject or explain a request, or allow payments in advance.

What `assent pending`, `assent approve` and `assent refuse` do on each kind of device is in `assent.cli.inbox`.
"""
