"""Errors for a misbehaving peer, or for a session step called out of order."""


class ProtocolError(Exception):
    """A peer's contribution violated the protocol. No secret has been revealed.

    Attributes:
        culprits: the ids of the blamed participants or signers, in ascending order.
        coordinator: True if the coordinator is a suspect.
        unsure: True if *either* the culprits *or* the coordinator are at fault, and we cannot tell which.
    """

    def __init__(self, text: str, *, culprits: tuple[int, ...] = (), coordinator: bool = False) -> None:
        """Record the suspects. `text` must never contain a share, nonce or seed."""
        super().__init__(text)
        self.culprits = tuple(sorted(culprits))
        self.coordinator = coordinator

    @property
    def unsure(self) -> bool:
        """True if the fault could lie with either the named participants or the coordinator."""
        return self.coordinator and bool(self.culprits)


class InvalidContributionError(ProtocolError):
    """A known party sent an invalid contribution.

    Attributes:
        contrib: "pubnonce", "psig", "aggnonce" or "aggothernonce", as in BIP 445.
    """

    def __init__(self, contrib: str, *, culprits: tuple[int, ...] = (), coordinator: bool = False) -> None:
        """Blame the signers with these ids, or the coordinator, for an invalid `contrib`."""
        who = "the coordinator" if coordinator else "signer " + ", ".join(map(str, sorted(culprits)))
        super().__init__(f"invalid {contrib} from {who}", culprits=culprits, coordinator=coordinator)
        self.contrib = contrib


class SessionStateError(ValueError):
    """A session step was called out of order, or a single-use nonce was used again."""
