"""Set-up of a device by `assent start` and `assent join`."""
