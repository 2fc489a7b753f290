"""The workflows that set up a device by pairing: `assent start`, `assent join` and `assent offline join`.

Begin with `start` and `join`. The protocol is in `cluster.features.pairing.protocol`. A device that is invited to a
running cluster goes through `assent._device.members.entering` instead.
"""
