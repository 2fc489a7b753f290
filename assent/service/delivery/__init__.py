"""Sends the wallets' events to webhooks, and notifies people, each destination from a thread of its own.

Start with `destinations`. How far each has come is stored by `assent._client.deliveries`, and the notifier process
of a device is in `assent._device.notifications`.
"""
