"""The bodies of the messages by which a payment is requested, approved and signed. Start with `signing`."""
