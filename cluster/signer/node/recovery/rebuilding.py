"""A node's part in restoring the state of a coordinator that is new or has lost its database.

The node lists its wallets and open requests when a coordinator starts, and whenever no reachable coordinator
has one of those requests. The coordinator then asks for what it lacks, and verifies every item instead of
trusting the node.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.hello import RESTART_EVERY_MS
from cluster.protocol.messages.kinds import NO_ID, Kind, Propose, RecoveryAck, SignedMessage
from cluster.protocol.messages.spending.held import (
    MAX_HELD_PARTS,
    MAX_HELD_REQUESTS,
    MAX_HELD_WALLETS,
    HeldAsk,
    HeldList,
    HeldParts,
    HeldReply,
    HeldRequest,
    HeldWallet,
    HeldWalletId,
)
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import AddressesUsed
from cluster.signer.node.requests.tickets import Tickets, send_for_ticket
from cluster.signer.node.wallets.wallet_proposals import WalletProposal

OFFER_EVERY_MS = 10_000
"""How often the node offers open requests that no coordinator has. Each offer goes to the next coordinator."""

RESEND_EVERY_MS = 4_000
"""The shortest interval for resending a wallet or request. An honest coordinator waits twice as long to ask again."""

SILENT_AFTER_MS = 30_000
"""A coordinator that is silent for this long is assumed to have lost its state."""


class HoldingHandler:
    """Resends this node's wallets and open requests to a coordinator that is new or has lost its database."""

    def __init__(
        self,
        roster: Roster,
        plans: Mapping[bytes, WalletProposal],
        wallets: Mapping[bytes, Wallet],
        tickets: Tickets,
    ) -> None:
        self._coordinators = tuple(entry.identity for entry in roster.coordinators)
        self._plans = plans
        self._wallets = wallets
        self._tickets = tickets
        self._boots: dict[bytes, tuple[bytes, int]] = {}
        self._last_seen_ms: dict[bytes, int] = {}
        self._listed_wallets: dict[bytes, set[bytes]] = {}
        self._holders: dict[bytes, set[bytes]] = {}
        self._sent_at_ms: dict[tuple[bytes, bytes], int] = {}
        self._offered_at_ms: int | None = None
        self._offered: tuple[list[bytes], list[bytes]] = [], []
        self._offers = Backoff(OFFER_EVERY_MS)
        self._round = 0

    def heard(self, message: Message, turn: Turn) -> None:
        """Track which requests a coordinator has, judging by a message that it sent.

        If the message is a greeting, send the coordinator a list of this node's wallets and requests. The list
        is sent only after the coordinator restarts or this node gains a wallet.
        """
        header = message.header
        coordinator = header.sender
        self._last_seen_ms[coordinator] = turn.now.monotonic_ms
        if self._has_restarted(coordinator, header.boot_id, turn.now.monotonic_ms):
            self._offers.reset()
            self._listed_wallets.pop(coordinator, None)
            for holders in self._holders.values():
                holders.discard(coordinator)
        if isinstance(message.body, Propose):
            self._proposed(coordinator, header.request_id, message.body.request, turn)
        if header.kind is Kind.HELLO and self._listed_wallets.get(coordinator) != set(self._wallets):
            # A coordinator begins to propose its requests before its Hello, so it may lack the rest.
            self._send_list(coordinator, turn)

    def send_used(self, command: AddressesUsed, turn: Turn) -> None:
        """Mark a wallet's addresses as used up to the indexes that the owner gave.

        Each coordinator is told after its next greeting, and accepts the indexes once a threshold of nodes
        agrees. Raises ValueError for an unknown wallet or an invalid index.
        """
        wallet = self._wallets.get(command.wallet_id)
        if wallet is None:
            raise ValueError("this node has no such wallet")
        indexes = command.next_receive, command.next_change
        wallet.check_claimed_use(*indexes)
        turn.store(UsedRecord.by_owner(turn.now.wall_ms, *indexes), command.wallet_id)
        self._listed_wallets.clear()

    def asked(self, message: Message, ask: HeldAsk, turn: Turn) -> None:
        """Send the wallets and requests that a coordinator asks for, skipping any that are gone.

        A query that names none gets this node's list of wallets and requests, with the current address indexes.
        """
        coordinator = message.header.sender
        if not ask.wallets and not ask.requests and self._may_send(NO_ID, coordinator, turn):
            self._send_list(coordinator, turn)
        for plan in self._plans.values():
            wallet_id = plan.charter.wallet_id
            wanted = wallet_id in ask.wallets and wallet_id in self._wallets
            if wanted and self._may_send(wallet_id, coordinator, turn):
                self._send_wallet(plan, coordinator, turn)
        for request_id in ask.requests:
            ticket = self._tickets.whole.get(request_id)
            if ticket is not None and ticket.live and self._may_send(request_id, coordinator, turn):
                send_for_ticket(Kind.HELD_REQUEST, HeldRequest(ticket.request), ticket, coordinator, turn)

    def tick(self, turn: Turn) -> None:
        """Periodically offer one coordinator, in rotation, the open requests that every reachable coordinator lacks."""
        now_ms = turn.now.monotonic_ms
        if self._offered_at_ms is not None and now_ms - self._offered_at_ms < OFFER_EVERY_MS:
            return
        self._offered_at_ms = now_ms
        self._sent_at_ms = {key: ms for key, ms in self._sent_at_ms.items() if now_ms - ms < RESEND_EVERY_MS}
        live = {ticket.subject.request_id for ticket in self._tickets.live()}
        self._holders = {
            request_id: holders for request_id, holders in self._holders.items() if request_id in live
        }
        alive = self._alive(now_ms)
        orphans = self._orphans(turn.now)
        if (alive, orphans) != self._offered:
            self._offered = alive, orphans
            self._offers.reset()
        if alive and orphans and self._offers.is_due(now_ms):
            self._offers.sent(now_ms)
            self._round += 1
            self._send_list(alive[self._round % len(alive)], turn)

    # Internals.

    def _has_restarted(self, coordinator: bytes, boot_id: bytes, now_ms: int) -> bool:
        """Return True if the coordinator has restarted, as shown by a new boot id.

        Restarts in quick succession are ignored, because each one makes this node resend all its state.
        """
        known, since_ms = self._boots.get(coordinator, (b"", 0))
        if known == boot_id or (known and now_ms - since_ms < RESTART_EVERY_MS):
            return False
        self._boots[coordinator] = boot_id, now_ms
        return True

    def _may_send(self, item_id: bytes, coordinator: bytes, turn: Turn) -> bool:
        """Return True unless this wallet or request was just sent. The limit stops abuse, as a reply can be 500 kB."""
        now_ms = turn.now.monotonic_ms
        sent_ms = self._sent_at_ms.get((coordinator, item_id))
        if sent_ms is not None and now_ms - sent_ms < RESEND_EVERY_MS:
            return False
        self._sent_at_ms[coordinator, item_id] = now_ms
        return True

    def _alive(self, now_ms: int) -> list[bytes]:
        return [
            coordinator
            for coordinator in self._coordinators
            if coordinator in self._last_seen_ms
            and now_ms - self._last_seen_ms[coordinator] <= SILENT_AFTER_MS
        ]

    def _orphans(self, now: Now) -> list[bytes]:
        """Return the ids of the signable requests that no reachable coordinator has.

        An expired, partly signed request stays live at this node, but is omitted because no coordinator accepts
        it.
        """
        alive = set(self._alive(now.monotonic_ms))
        unexpired = (ticket for ticket in self._tickets.live() if ticket.expires_at_ms >= now.wall_ms)
        ids = (ticket.subject.request_id for ticket in unexpired)
        return [request_id for request_id in ids if not alive & self._holders.get(request_id, set())]

    def _send_list(self, coordinator: bytes, turn: Turn) -> None:
        self._listed_wallets[coordinator] = set(self._wallets)
        wallets = tuple(
            HeldWalletId(wallet.wallet_id, wallet.next_receive, wallet.next_change)
            for wallet in self._wallets.values()
        )
        requests = tuple(self._orphans(turn.now))
        if wallets:
            held = HeldList(wallets[-MAX_HELD_WALLETS:], requests[-MAX_HELD_REQUESTS:])
            turn.send(Kind.HELD_LIST, coordinator, held)

    def _send_wallet(self, plan: WalletProposal, coordinator: bytes, turn: Turn) -> None:
        """Send a wallet's public data to a coordinator that lacks it.

        Include the receipts that members verified their backups. Until all are in, also send the wallet
        proposal.
        """
        if not (plan.acks or plan.request or plan.ack):
            return
        wallet = self._wallets[plan.charter.wallet_id]
        held = HeldWallet(plan.exact, wallet.recovery_data, plan.acks, () if plan.acks else plan.request)
        turn.send(Kind.HELD_WALLET, coordinator, held, wallet_id=wallet.wallet_id)
        if plan.ack and not plan.acks:
            ack = RecoveryAck(plan.ack)
            turn.send(Kind.RECOVERY_ACK, coordinator, ack, wallet_id=wallet.wallet_id, request_id=plan.digest)

    def _proposed(self, coordinator: bytes, request_id: bytes, request: SignedMessage, turn: Turn) -> None:
        """Note that a coordinator has a request, and send it this node's related data once.

        The data is the approvers' replies and the stored signing sessions.
        """
        holders = self._holders.setdefault(request_id, set())
        ticket = self._tickets.whole.get(request_id)
        if ticket is not None and ticket.request != request:
            return  # a different message with the same id, which the coordinator will drop once it parses it
        if ticket is None or coordinator in holders:
            holders.add(coordinator)
            return
        holders.add(coordinator)
        for reply in self._tickets.people.letters(ticket.subject.spend_id, request_id):
            send_for_ticket(Kind.HELD_WORD, HeldReply(reply), ticket, coordinator, turn)
        for session_id, signers in list(ticket.sessions.items())[-MAX_HELD_PARTS:]:
            parts = HeldParts(signers)
            send_for_ticket(Kind.HELD_PARTS, parts, ticket, coordinator, turn, session_id=session_id)
