"""Nostr Wallet Connect (NIP-47): the wallet service as a relay and as a wallet.

`relay` takes an app's connection and `methods` answers it. The connections' tokens are in
`assent._client.tokens.connections`.
"""
