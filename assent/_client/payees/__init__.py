"""What a client knows about its payees, for `who_is_paid` and for paying by name."""
