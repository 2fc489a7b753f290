"""The workflows that choose a device's state stores, prepare a standby of its client, and take over.

Start with `using`. The kinds of store are in `cluster.io.state_store`, and the steps of a takeover are in
`assent._client.takeover`.
"""
