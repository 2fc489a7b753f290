"""Runs newcomers until they are members, and relays their invitations.

`relay` runs at a coordinator, and `pending_node` and `pending_coordinator` run at a newcomer. The server of a first
pairing is run by `assent._device.joining.server`.
"""
