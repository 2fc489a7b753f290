"""What a client knows about its payees, for `who_is_paid` and for paying by name.

Start with `knowing`. The rules that say who is paid are in `cluster.protocol.payees`.
"""
