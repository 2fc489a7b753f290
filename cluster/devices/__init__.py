"""The state machines of clients and approvers. They trust only what they can verify.

Start with `device`, the base of both, and then `client`. Most loose modules are parts of the client. They do no
I/O; the workflows that drive them are in `assent._client`.
"""
