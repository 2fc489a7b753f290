"""Decides when the wallet service asks whether its client has missed payments, and reports a hold."""

from __future__ import annotations

import time
from contextlib import suppress

from assent._client.datadir.held_programs import Hold, HoldReason, hold_of
from assent._client.hold.review import held_payments
from assent._client.payment_state.loop_outs import open_loops
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.swaps import has_unfinished_swaps
from assent._client.payments.commands.missed_requests import ask_for_missed
from assent._client.requests.activity import TimedQuestion
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.service_config import service_file
from assent._client.syncing.state import SyncedWallet
from assent.service.events import HoldChecked
from cluster.errors import PeerError, Refused
from cluster.io.presence import exists

__all__ = ["HoldWatch"]

_LONGEST_RETRY_S = 15.0
_LONGEST_UNHEARD_S = 300.0

_NODE_WAIT_S = 10.0
"""How long the queue waits for the node beside the client, which may start at the same time. Others can sign."""

_ALL_WAIT_S = 300.0
"""How long a queue from before the start waits for every coordinator. A dead one must not stop it for good."""

_LAST_CHANCE_MS = 120_000
"""How long before its deadline a payment stops waiting for them all. Once expired, its program would pay it anew."""


class HoldWatch:
    """Asks at the start of a wallet's worker, and again until the coordinators and the node beside have answered."""

    def __init__(self, client: ClientSession, wallet: SyncedWallet) -> None:
        self._client = client
        self._wallet = wallet
        self._retry = Retry(_LONGEST_RETRY_S)
        self._unheard_retry = Retry(_LONGEST_UNHEARD_S)
        self._question = TimedQuestion()
        self._hold: Hold | None = None
        self._is_blocked = False
        self._is_node_sure = False
        self._has_tried = False
        self._node_awaited_until = time.monotonic() + _NODE_WAIT_S
        self._all_awaited_until = time.monotonic() + (_ALL_WAIT_S if self._has_old_queue() else 0)
        self.is_held = False

    def _has_old_queue(self) -> bool:
        """Return True if a payment may have waited since before the service's start. A worker can start much later."""
        ledger = self._wallet.ledger
        _, oldest_ms = ledger.index.queue.waiting()
        if oldest_ms is None:
            return False
        with suppress(OSError):
            started_ms = 1000 * self._client.party.datadir.control_socket.stat().st_mtime
            return not started_ms <= oldest_ms <= ledger.now_ms()
        return True

    def expiring(self) -> set[bytes]:
        """Return the queued payments that are about to expire, if the queue waits only for a further coordinator."""
        if not (self._has_tried and self._lacks_only_some()) or self._question.unfinished is not None:
            return set()
        queue, now_ms = self._wallet.ledger.index.queue, self._wallet.ledger.now_ms()
        return set(queue.overdue(now_ms + _LAST_CHANCE_MS)) - set(queue.overdue(now_ms))

    def _lacks_only_some(self) -> bool:
        return 0 < len(self._question.unheard or ()) < len(self._client.party.need_roster().coordinators)

    @property
    def is_first(self) -> bool:
        """True until the first question was asked or put off."""
        return not self._retry.tries

    def ask(self, state: PaymentState) -> bool:
        """Ask if that is due, and return True if it was."""
        ledger = self._wallet.ledger
        if ledger.has_asked and self._ask_unheard():
            return True
        if (ledger.has_asked and self._is_node_sure) or not self._retry.is_due:
            return False
        if self.is_first and self.has_urgent_work(state):
            self._retry.postpone()
            return False
        awaits_node = time.monotonic() < self._node_awaited_until
        awaits_all = time.monotonic() < self._all_awaited_until
        client = None if ledger.has_asked else self._client
        self._is_node_sure = ask_for_missed(
            client, self._wallet, awaits_node=awaits_node, awaits_all=awaits_all, timed=self._question
        )
        self._retry.postpone()
        if client is not None and ledger.has_asked:
            self._unheard_retry.postpone()
        self._has_tried = self._is_node_sure or not awaits_node
        self._is_blocked = not (ledger.has_asked or awaits_node) and ledger.index.queue.has_waiting()
        if self._is_blocked:
            error = PeerError(self._why_blocked(), code="coordinator-unreachable")
            self._retry.report(self._wallet.progress, ServiceTrouble.of("the queue", error))
        return True

    def _why_blocked(self) -> str:
        unheard = sorted(self._question.unheard or ())
        if not self._lacks_only_some():
            return "no coordinator has said whether this client has missed payments, so the queue waits"
        return (
            f"{', '.join(unheard)} did not say whether this client has missed payments, "
            f"so the queue waits for up to {_ALL_WAIT_S / 60:.0f} minutes after the start"
        )

    def _ask_unheard(self) -> bool:
        """Ask again before the queue drafts, if a coordinator was off or silent. It may alone know a lost request."""
        ledger = self._wallet.ledger
        if not (self._question.unheard and self._unheard_retry.is_due and ledger.index.queue.has_waiting()):
            return False
        ask_for_missed(self._client, self._wallet, timed=self._question)
        self._unheard_retry.postpone()
        return True

    def has_urgent_work(self, state: PaymentState) -> bool:
        """Return True for a rescue, refund, cancellation or claim, which gets a round before the first question."""
        book = self._wallet.book
        races = any(p.has_given_inputs or (p.stop is not None and state.wanted(p)) for p in state.holders())
        return races or bool(open_loops(book)) or has_unfinished_swaps(book, self._wallet.swaps)

    def report(self) -> None:
        """Report for `assent health` whether anything waits for the owner, and log a new hold."""
        ledger = self._wallet.ledger
        hold = hold_of(ledger.client_wallets(), ledger.wallet_id)
        # The owner of a recovered client that serves no program never needs to resume it.
        if (
            hold
            and hold.reason is HoldReason.NO_HISTORY
            and not exists(service_file(self._client.party.datadir))
        ):
            hold = None
        if hold is not None and hold != self._hold:
            error = Refused(f"{hold.describe()}; see `assent service resume --list`", code="programs-held")
            self._wallet.progress(ServiceTrouble.of(f"wallet {hold.wallet}", error))
        self._hold = hold
        self.is_held = hold is not None or bool(held_payments(ledger))
        has_looked = self._has_tried and (ledger.has_read_chain or bool(self._wallet.trouble))
        # The wait for a further coordinator ends by itself, and the service works meanwhile, as after a takeover.
        lacks_coordinator = self._is_blocked and not self._lacks_only_some()
        self._wallet.progress(HoldChecked(ledger.wallet_id, self.is_held, lacks_coordinator, has_looked))
