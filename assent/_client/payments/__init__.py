"""Starting, bumping and cancelling payments, and the driver that finishes them (docs/internals/payments.md).

An order goes through `planning`, `drafting`, `driving` and `results`; `commands` takes it through all of them for a
user. The loose modules are the types, errors and checks that these steps share. The state of a payment is in
`assent._client.payment_state`, and the entry point of the front ends is `assent._client.paying`.
"""
