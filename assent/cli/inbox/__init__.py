"""`assent pending`, `approve` and `refuse` on each kind of device.

Start with `devices`. The commands and their options are in `assent.cli.approving.approvals`, and the workflows are
in `assent._device.inbox`.
"""
