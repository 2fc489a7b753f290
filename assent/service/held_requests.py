"""Holds back the service's signing requests until the state store has their records, without waiting for it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress

from assent._client.keeping import is_kept, must_keep
from assent._client.signing.signing import RequestToSend, StoredRequest, send_stored, store_requests
from assent.events import Progress
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import ClientConnection
from cluster.process.party import Party

__all__ = ["HeldRequests", "UploadAlarm"]


class UploadAlarm:
    """Calls `wake` from the uploader's thread, once for each time that it was set."""

    def __init__(self, datadir: DataDir, wake: Callable[[], object]) -> None:
        self._datadir = datadir
        self._wake = wake
        self._listeners: list[Callable[[], None]] = []

    def set(self) -> None:
        """Have `wake` called when the next upload ends. Do this before asking `is_kept`, so that none is missed."""
        from assent._client.stored_log.uploader import uploader_of

        self._listeners = uploader_of(self._datadir).listeners
        if self._ring not in self._listeners:
            self._listeners.append(self._ring)

    def _ring(self) -> None:
        with suppress(ValueError):  # the uploader was replaced meanwhile
            self._listeners.remove(self._ring)
        self._wake()


class HeldRequests:
    """The requests of one connection that are recorded and unsent. `wake` must lead to a call of `send_kept`."""

    def __init__(
        self, progress: Progress, party: Party, connection: ClientConnection, wake: Callable[[], object]
    ) -> None:
        self._progress = progress
        self._party = party
        self._connection = connection
        self._alarm = UploadAlarm(party.datadir, wake)
        self._held: dict[bytes, tuple[int, StoredRequest]] = {}
        """By id, each with the height of the log that the store must hold."""

    def __bool__(self) -> bool:
        return bool(self._held)

    def add(self, requests: Sequence[RequestToSend]) -> None:
        """Record requests in one commit. Send at once those that need no store."""
        party, stored = self._party, store_requests(self._connection, requests)
        if not must_keep(party.datadir):
            send_stored(self._progress, self._connection, stored)
            return
        party.enter()  # another process may have recorded a resumed request
        height = party.store.height
        party.leave()
        self._held |= {request.id: (height, request) for request in stored if not request.is_urgent}
        if urgent := [request for request in stored if request.is_urgent]:
            send_stored(self._progress, self._connection, urgent)
            is_kept(party.datadir, height)

    def send_kept(self) -> None:
        """Send the requests that the store has confirmed, and have the others uploaded."""
        if self._held:
            self._alarm.set()
        for height in sorted({height for height, _ in self._held.values()}):
            if not is_kept(self._party.datadir, height):
                return
            kept = [request for needed, request in self._held.values() if needed == height]
            self.drop([request.id for request in kept])
            send_stored(self._progress, self._connection, kept)

    def ids(self, wallet_id: bytes) -> list[bytes]:
        """Return the ids of a wallet's held requests."""
        held = (request for _, request in self._held.values())
        return [request.id for request in held if request.view.subject.wallet.wallet_id == wallet_id]

    def drop(self, request_ids: Collection[bytes]) -> None:
        """Stop holding requests, so that they are not sent from here."""
        for request_id in request_ids:
            self._held.pop(request_id, None)
