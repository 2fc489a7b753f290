"""Runs the wallet service's rounds in a command, for that command's payment only.

The command keeps that payment's lock even beside the service, so that a cancellation or a rescue never queues behind
a busy or stuck service.
"""

from __future__ import annotations

import time
from contextlib import ExitStack

from assent._client.payment_state.rules.model import Attempt, OpenRequest, Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.driving.attending import AttendedRequests
from assent._client.payments.driving.broadcasting import state_version
from assent._client.payments.driving.driver import Driver
from assent._client.payments.driving.rounds import Action, Rounds, Step
from assent._client.payments.driving.signer import Signer
from assent._client.session import ClientSession
from assent._client.stops.tagging import Tagger
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError
from cluster.protocol.records.client.payments import Role

__all__ = ["OwnRounds"]

_IDLE_S = 60.0
"""A chain backend may close a connection that was idle for this long."""


class OwnRounds:
    """The rounds of a command with this `role`, which waits until `deadline` (monotonic). `force` is as in `Rounds`."""

    def __init__(
        self,
        client: ClientSession,
        wallet: SyncedWallet,
        payment_id: bytes,
        role: Role,
        deadline: float,
        force: bool = False,
    ) -> None:
        self._wallet = wallet
        self._id = payment_id
        self._role = role
        self._resources = ExitStack()
        self._requests = AttendedRequests(client, wallet, deadline, self._resources)
        authority = Authority.of(client, wallet.ledger.wallet_id)
        self._driver = Driver(wallet, authority, Signer(wallet, self._requests), Tagger.of(client.keys))
        self._rounds = Rounds(client, self._driver, self._holds_back, only=payment_id, force=force)
        self.reported = self._rounds.reported

    def close(self) -> None:
        """Disconnect from the coordinators, and let other processes drive the payment."""
        self._wallet.locks.release(self._id)
        self._resources.close()

    def take(self) -> bool:
        """Take rounds until the payment is signed and sent, or changed. Return False if another process drives it.

        Raises:
            ClusterError: a step has failed, or the time is up. The payment's status says whether it is still open.
        """
        if not self._wallet.locks.take(self._id):
            self._driver.close_requests()
            return False
        self._load()
        is_signed = self._unsigned() is None and self._state.to_redraft(self._payment) is None
        if is_signed or self._seek_signature():
            self._round()
        return True

    def _seek_signature(self) -> bool:
        """Request the signature, and take a round for each piece of news. Return True if none is needed any more."""
        started_s = time.monotonic()
        if not self._round():
            return False
        request: OpenRequest | None = None
        given_up: ClusterError | None = None
        txid = attempt.txid if (attempt := self._unsigned()) else b""
        while (attempt := self._unsigned(txid)) is not None:
            is_same = attempt.request == request and not attempt.needs_longer_request(self._state.now_ms)
            if given_up is not None and is_same:
                self._raise(Action.REQUEST, given_up)
                return False
            request = attempt.request
            given_up = None
            try:
                if not self._requests.follow(self._payment, attempt, lambda: self._has_step(txid)):
                    return False
            except ClusterError as error:  # a last round stores the verdicts
                given_up = error
            self._load()  # the signature may have come, or another command may have stopped the payment
            if self._unsigned(txid) is not None and not self._round():
                return False
        if time.monotonic() - started_s > _IDLE_S:
            self._wallet.disconnect()
            self._wallet.sync()
            self._load()
        return self._unsigned() is None

    def _round(self) -> bool:
        """Take a round, load its results, and return False if a step has failed."""
        self._rounds.take(lambda: False)
        self._load()
        for step, error in self._rounds.failures:
            self._raise(step.action, error)
        return not self._rounds.failures

    def _load(self) -> None:
        ledger = self._wallet.ledger
        with ledger.locked():
            self._state = refresh(ledger, self._id)
            if self._state.to_draft(self._payment):
                from assent._client.payments.programs.queued import draft_one  # few payments are queued

                draft_one(self._wallet, self._driver.authority, self._state, self._payment)
                self._state = refresh(ledger, self._id)
            self._rounds.use_state(self._state, state_version(ledger))
        if self._state.to_close():
            self._driver.close_requests()

    @property
    def _payment(self) -> Payment:
        return self._state.payments[self._id]

    def _unsigned(self, txid: bytes = b"") -> Attempt | None:
        attempt = self._state.to_request(self._payment)
        return attempt if attempt is not None and txid in (b"", attempt.txid) else None

    def _has_step(self, txid: bytes) -> bool:
        self._state = self._wallet.ledger.state(self._id)
        attempt = self._unsigned(txid)
        return attempt is None or self._driver.signer.has_news(attempt)

    def _holds_back(self, step: Step) -> bool:
        """Keep a bump from waiting for evidence of the transaction that it is about to replace."""
        return self._role is not Role.PAY and step.action is Action.BROADCAST and self._unsigned() is not None

    def _raise(self, action: Action, error: Exception) -> None:
        """Raise a step's error, unless the command is `pay` and only another command's bump is not signed."""
        is_paying = self._role is Role.PAY and self._payment.stop is None
        is_signed = is_paying and self._state.best(self._payment) is not None
        if action is Action.BROADCAST or not is_signed or not isinstance(error, ClusterError):
            raise error
