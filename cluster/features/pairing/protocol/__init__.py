"""The pairing protocol, without I/O: devices agree on a roster, charter and policies (the plan), and their
owners compare confirmation codes to verify that all devices received the same plan.

Start with `pairing`, a device's state machine, and then `pairing_server` and `plan`. The loose modules serve a
cluster's first set-up; joining a running cluster is in `admission`.
"""
