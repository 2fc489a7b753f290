"""Sizes, deals and reads the file of a channel's book of locks, without holding it in memory.

Start with `streaming`. The cryptography is in `lightning.dealing`, and the upload to the host is in
`assent._client.channels.opening.books`.
"""
