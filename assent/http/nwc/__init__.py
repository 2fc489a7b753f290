"""Nostr Wallet Connect (NIP-47): the wallet service as a relay and as a wallet."""
