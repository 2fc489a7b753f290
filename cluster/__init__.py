"""The protocol state machines of nodes, coordinators and approvers' devices, with their storage and transport.

Start with `protocol`, and then `signer`, `coordinator` and `devices`. `main` joins them with the `features`.

The state machines and everything that they import do no I/O. I/O is confined to `main`, `process`, `io`, the
features' `process` parts and the phone. This module exports nothing.
"""
