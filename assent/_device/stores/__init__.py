"""The workflows that choose a device's state stores, prepare a standby of its client, and take over."""
