"""Loads the code for proposed payees when a node first has a proposal. Most nodes never do."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from cluster.errors import StateError
from cluster.protocol.machine.parts import RESTART_NEEDED, Part
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import NO_ID, Header, Kind
from cluster.protocol.records.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import NodeJoined
from cluster.protocol.records.payees import PayeeStatement
from cluster.signer.node.policies.own_changes import is_set_at_once

if TYPE_CHECKING:
    from cluster.signer.node.policies.payees.payees import PayeeHandler


class PayeeGate(Part):
    """Passes everything on to `handler`, and until that is loaded keeps the little that it will need.

    All its code loads at once and before anything is stored, so a failed import never interrupts a proposal.
    """

    kinds = frozenset({Kind.PAYEES})

    def __init__(self, load: Callable[[], PayeeHandler]) -> None:
        self._load = load
        self.handler: PayeeHandler | None = None
        self._restorations: list[Body] = []
        self._is_newly_restored = False
        """True from a recovery with an unconfirmed date until the next start."""
        self._tightenings: dict[bytes, PolicyRecord] = {}
        """The last policy of each wallet id that the owner set at once. It ends older proposals of amounts."""
        self._previous: Body | None = None
        self._carriers: dict[bytes, bytes] = {}
        """The boot id of each coordinator that has greeted."""
        self._has_warned = False

    def opened(self) -> PayeeHandler:
        """Return the handler. Raise StateError if its code does not load."""
        if self.handler is None:
            self.handler = self._load()
            for entry in self._restorations:
                self.handler.apply(entry, NO_WALLET)
            for wallet_id, policy in self._tightenings.items():
                self.handler.apply(policy, wallet_id)
            for coordinator, boot_id in self._carriers.items():
                self.handler.sync.link(coordinator, boot_id)
        return self.handler

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        if isinstance(entry, RecoveredRecord):
            self._is_newly_restored = not entry.confirmed
        elif isinstance(entry, BootRecord) and self._is_newly_restored:
            # The clock may have been slow at the recovery, and proposals can arrive before peers confirm it.
            self.apply(RecoveredRecord(entry.at_ms, confirmed=False), NO_WALLET)
            self._is_newly_restored = False
        if self.handler is not None or isinstance(entry, PayeeStatement):
            self.opened().apply(entry, wallet_id)
        elif isinstance(entry, RecoveredRecord | NodeJoined):
            self._restorations.append(entry)
        elif isinstance(entry, PolicyRecord) and is_set_at_once(entry, self._previous):
            self._tightenings[wallet_id] = entry
        self._previous = entry

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of a proposal that has been forgotten."""
        return self.handler is None or self.handler.needs(entry, wallet_id)

    def greeted(self, hello: Header, *, is_rescue_only: bool) -> None:
        """Exchange dossiers with a coordinator from now on, unless it only serves a rescue."""
        if not is_rescue_only:
            self._carriers[hello.sender] = hello.boot_id
            if self.handler is not None:
                self.handler.sync.link(hello.sender, hello.boot_id)
        else:
            self.drop(hello.sender)

    def drop(self, coordinator: bytes) -> None:
        """Stop exchanging dossiers with a coordinator."""
        self._carriers.pop(coordinator, None)
        if self.handler is not None:
            self.handler.sync.links.pop(coordinator, None)

    def receive(self, message: Message, turn: Turn) -> None:
        """Take a coordinator's dossiers. If the code does not load, the node goes on signing without them."""
        try:
            handler = self.opened()
        except StateError as error:
            if error.code != RESTART_NEEDED:
                raise
            if not self._has_warned:
                text = "the code for proposed payees did not load, as after an upgrade; restart this node"
                turn.notify(Notice(NO_ID, "", text, RESTART_NEEDED))
            self._has_warned = True
        else:
            handler.receive(message, turn)

    def tick(self, turn: Turn) -> int | None:
        """Advance the proposals, and return the next deadline."""
        return None if self.handler is None else self.handler.tick(turn)
