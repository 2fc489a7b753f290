"""Sends the wallets' events to webhooks, and notifies people, each destination from a thread of its own."""
