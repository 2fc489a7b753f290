"""The errors of resharing that say who is at fault."""


class UnsignedContribution(ValueError):
    """No old member signed these bytes for this proposal, so only whoever delivered them can be blamed."""


class FaultyDealer(ValueError):
    """An old member signed a contribution that anybody can see is invalid. The contribution is the evidence."""

    def __init__(self, dealer: int, reason: str) -> None:
        super().__init__(f"the contribution of old member {dealer} is invalid: {reason}")
        self.dealer = dealer


class BadShare(ValueError):
    """Old members sent this member values that do not match their commitments. `accuse` makes the evidence."""

    def __init__(self, dealers: tuple[int, ...]) -> None:
        names = ", ".join(map(str, dealers))
        super().__init__(f"the share from these old members does not match their commitment: {names}")
        self.dealers = dealers
