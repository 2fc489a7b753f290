"""Starting, bumping and cancelling payments, and the driver that finishes them (docs/internals/payments.md)."""
