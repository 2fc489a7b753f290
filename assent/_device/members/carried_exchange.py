"""What a running `assent member add` or `replace` exchanges with its air-gapped newcomers."""

from __future__ import annotations

from contextlib import suppress

from assent._device.joining.exchange import foreign_answer
from assent._device.members import carried
from cluster.errors import UsageError
from cluster.features.airgap.device.envelope import Content, NewcomerEnvelope, wrap
from cluster.io.storage.datadir import DataDir

__all__ = ["AdmissionExchange"]


class AdmissionExchange:
    """The `Exchange` of newcomers to a running cluster."""

    def __init__(self, datadir: DataDir, names: tuple[str, ...]) -> None:
        self._datadir, self._names = datadir, names

    def signers(self) -> tuple[str, ...]:
        """Return the newcomers' names."""
        return self._names

    def bundle_for(self, name: str) -> bytes | None:
        """Return the inviter's message that the newcomer has not answered yet, or None."""
        invitation = carried.unanswered(self._datadir, name)
        return None if invitation is None else wrap(invitation.envelope)

    def sender_of(self, answer: Content) -> str:
        """Return the name of the newcomer whose invitation this answers."""
        if isinstance(answer, NewcomerEnvelope):
            with suppress(UsageError):
                return carried.answered(self._datadir, answer.said)[0].name
        raise foreign_answer()

    def deliver(self, answer: Content) -> None:
        """Pass an answer to the inviter."""
        assert isinstance(answer, NewcomerEnvelope)
        carried.deliver(self._datadir, answer.said)
