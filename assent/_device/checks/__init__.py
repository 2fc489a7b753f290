"""Checks a device, its wallets and their addresses, for `assent doctor` and other commands.

Start with `doctor`. Some features keep their checks beside their workflows, as in `assent._device.channels.checks`.
The type of a finding, which they all share, is in `assent._device.problems`.
"""
