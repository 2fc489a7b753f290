"""`assent pending`, `approve` and `refuse` on each kind of device."""
