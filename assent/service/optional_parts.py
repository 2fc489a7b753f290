"""The parts of the wallet service that service.yaml turns on. Payments and refunds go on while one cannot start."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from threading import Thread
from typing import TYPE_CHECKING

from assent._client.datadir.file_watch import wake_log_watches
from assent._client.deliveries.recorded import settle_webhooks
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.settings.service_config import ServiceConfig
from assent._client.tokens.tokens import read_tokens
from assent._device.monitoring.service_status import StoppedPart
from assent.events import Progress
from assent.service.delivery.destinations import start_deliveries
from cluster.errors import ClusterError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import Keys

if TYPE_CHECKING:
    from assent._client.channels.offer_replies import OfferDesk
    from assent.http.unstored_intake import UnstoredIntake

__all__ = ["OptionalParts"]

_LONGEST_RETRY_S = 5.0


class OptionalParts:
    """Starts the deliveries and the listeners. `settings` has the defaults until service.yaml is valid."""

    def __init__(
        self,
        progress: Progress,
        datadir: DataDir,
        keys: Keys,
        is_checking: Callable[[], bool] = lambda: False,
    ) -> None:
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._is_checking = is_checking
        self.settings = ServiceConfig()
        self.stopped: dict[StoppedPart, str] = {}
        """Why each part that should run does not."""
        self.desks: dict[bytes, OfferDesk] = {}
        """By wallet id. The API fetches offers' invoices over the connection of that wallet's worker."""
        self._intake: UnstoredIntake | None = None
        self._running: set[StoppedPart] = set()
        self._retry, self._stack = Retry(_LONGEST_RETRY_S), ExitStack()

    def start(self) -> None:
        """Start what is not running, if another try is due. Call this again and again."""
        if not self._retry.is_due:
            return
        starts = {
            StoppedPart.SETTINGS: self._read_settings,
            StoppedPart.HTTP: self._listen,
            StoppedPart.SALES: self._find_wallet,
            StoppedPart.PUBLIC: self._listen_in_public,
        }
        for part in (part for part in starts if part not in self._running):
            try:
                starts[part]()
            except ClusterError as error:
                self._note_failure(part, error)
                if part is StoppedPart.SETTINGS:
                    return
            else:
                self._running.add(part)
                self.stopped.pop(part, None)

    def close(self) -> None:
        """Stop the listeners."""
        self._stack.close()

    def _read_settings(self) -> None:
        # The defaults never reach the deliveries, which would forget how far each webhook has come.
        with opened(self._datadir, "client") as party:
            read_tokens(party)  # a revocation that a replaced log lacks must withdraw its queued payments now
            settings = settle_webhooks(self._progress, party, self._keys)
        start_deliveries(self._progress, self._datadir, settings)
        self.settings = settings
        wake_log_watches(self._datadir)
        if settings.loop_out is not None and settings.loop_out.below_sats:
            from assent.service.loop_outs import keep_receivable

            given = self._progress, self._datadir, self._keys, settings.loop_out
            Thread(target=keep_receivable, args=given, name="loop-outs", daemon=True).start()

    def _listen(self) -> None:
        if (config := self.settings.http) is not None:
            from assent.http.server import serving_http

            self._stack.enter_context(
                serving_http(
                    self._progress,
                    self._datadir,
                    self._keys,
                    config,
                    self.desks,
                    self.settings.loop_out,
                    self._is_checking,
                )
            )

    def _find_wallet(self) -> None:
        if (config := self.settings.public) is not None and (config.paywall or config.addresses):
            from assent.http.public.server import intake_of

            self._intake = intake_of(self._datadir, self._keys, config.wallet, self.desks)

    def _found_intake(self) -> UnstoredIntake:
        if self._intake is None:
            raise StateError(StoppedPart.SALES.consequence, code="no-channel-wallet")
        return self._intake

    def _listen_in_public(self) -> None:
        if (config := self.settings.public) is not None:
            from assent.http.public.server import serving_public

            self._stack.enter_context(
                serving_public(self._progress, self._datadir, self._keys, config, self._found_intake)
            )

    def _note_failure(self, part: StoppedPart, error: ClusterError) -> None:
        if self.stopped.get(part) != str(error):
            self._progress(ServiceTrouble(part.consequence, error.code, str(error)))
        self.stopped[part] = str(error)
        self._retry.postpone()
