"""A node's or a client's change to a new seed phrase.

Start with `renewal` for a node, and with `client_key` for a client. The renewal of a channel is in
`assent._client.channels.renewal`.
"""
