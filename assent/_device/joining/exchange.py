"""What a running `assent start` exchanges with its air-gapped signers. No call waits for an owner."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Protocol

from assent._client.airgap.bundles import ExportedBundle, export_bundle
from assent._client.airgap.relay import Relay
from assent._device.joining import relay as pairing
from assent._device.joining.steps import is_last_answer
from cluster.errors import UsageError, Waiting
from cluster.features.airgap.device.envelope import (
    AnswerEnvelope,
    Content,
    ParticipantEnvelope,
)
from cluster.features.airgap.protocol.bundles import read_answer
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.spending.offline import BundleAsk

__all__ = ["Exchange", "SetUpExchange", "after_online_nodes", "is_from_ended_set_up", "foreign_answer"]

_ONLINE_S = 5.0


class Exchange(Protocol):
    """The online side of a set-up. A call that raises any ClusterError but UsageError may succeed later."""

    def signers(self) -> tuple[str, ...]:
        """Return the names of the air-gapped signers."""

    def bundle_for(self, name: str) -> bytes | None:
        """Return the next bundle for a signer, or None if it is not ready."""

    def sender_of(self, answer: Content) -> str:
        """Return the name of an answer's signer. Raise UsageError if the answer does not belong here."""

    def deliver(self, answer: Content) -> None:
        """Pass on an answer that `sender_of` has accepted."""


class SetUpExchange:
    """The `Exchange` of a new wallet: first with the pairing server, then with the coordinator."""

    def __init__(self, datadir: DataDir) -> None:
        self._datadir = datadir
        self._names = pairing.air_gapped_names(datadir)
        self._finished: set[str] = set()

    def signers(self) -> tuple[str, ...]:
        """Return the names given with `--offline`."""
        return self._names

    def bundle_for(self, name: str) -> bytes | None:
        """Return a signer's next bundle once the online devices have added all that they can."""
        if pairing.is_pairing(self._datadir):
            return pairing.ready_bundle(self._datadir, name)
        bundle = self._export(name)
        if online := _awaited(bundle).difference(self._names):
            raise Waiting(
                f"waiting for {', '.join(sorted(online))}: keep the app open on a phone, and `assent join` running "
                "on a computer",
                code="keygen-waiting",
            )
        return bundle.content if name in _awaited(bundle) else None

    def sender_of(self, answer: Content) -> str:
        """Verify an answer, and return its signer's name."""
        if isinstance(answer, ParticipantEnvelope):
            name = pairing.check_answer(self._datadir, answer.said)[1].name
            if name not in self._names:
                raise UsageError(
                    f"its device is not called {' or '.join(self._names)}; start again with its name after --offline",
                    code="unknown-node",
                )
            return name
        if isinstance(answer, AnswerEnvelope) and not pairing.is_pairing(self._datadir):
            roster = Relay.through_node(self._datadir).roster
            with suppress(BadMessage):
                name = roster.name_of(read_answer(answer.answer, roster)[0].sender)
                if is_last_answer(answer.answer):
                    self._finished.add(name)
                return name
        raise foreign_answer()

    def deliver(self, answer: Content) -> None:
        """Pass an answer to the pairing server or the coordinator."""
        if isinstance(answer, AnswerEnvelope):
            Relay.through_node(self._datadir).ask(BundleAsk(answer=answer.answer))
        elif isinstance(answer, ParticipantEnvelope) and pairing.is_pairing(self._datadir):
            pairing.deliver(self._datadir, answer.said)

    def finish(self) -> dict[str, bytes]:
        """Once the wallet is complete, return a last bundle for each signer that has not shown the address."""
        pairing.forget_answers(self._datadir)
        return {name: self._export(name).content for name in self._names if name not in self._finished}

    def _export(self, name: str) -> ExportedBundle:
        return export_bundle(Relay.through_node(self._datadir), [name], "", drill=False)


def is_from_ended_set_up(relay: Relay, answer: SignedMessage) -> bool:
    """Return True if this is a signer's last answer of a set-up, and the wallet is already complete here."""
    with suppress(BadMessage):
        headers = (message.header for message in read_answer(answer, relay.roster)[2])
        acknowledged = {header.wallet_id for header in headers if header.kind is Kind.RECOVERY_ACK}
        return is_last_answer(answer) and acknowledged <= {wallet.wallet_id for wallet in relay.wallets()}
    return False


def after_online_nodes(relay: Relay, bundle: ExportedBundle) -> ExportedBundle:
    """During a set-up, export again until the online nodes have done their step, for a few seconds at most."""
    names, deadline = pairing.air_gapped_names(relay.datadir), time.monotonic() + _ONLINE_S
    while names and _awaited(bundle).difference(names) and time.monotonic() < deadline:
        time.sleep(0.3)
        bundle = export_bundle(relay, [bundle.signer], "", drill=False)
    return bundle


def _awaited(bundle: ExportedBundle) -> set[str]:
    return set(filter(None, bundle.keygen_waits_for.split(", ")))


def foreign_answer() -> UsageError:
    """Return the error for a file that belongs to something else."""
    return UsageError("it is not an answer in this set-up", code="other-pairing")
