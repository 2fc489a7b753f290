"""A client's workflows for Lightning channels: set-up, books, opening, listing, closing, payments and invoices.

Each subpackage is one workflow, such as `opening`, `payments` or `invoices`. The loose modules are mostly what
several of them share; start with `host_link`, which sends requests to the host. Paying an invoice through a swap is
in `assent._client.lightning`.

The modules that every client loads import `lightning` and `cluster.features.channels.protocol` only when they ask a
host.
"""
