"""Names the files by which release 7 noted that a backup was verified outside the device."""


def shares_kind(epoch: int) -> str:
    """Return the kind of marker for a copy with the shares of this epoch."""
    return f"shares-{epoch}"
