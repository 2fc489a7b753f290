"""An approver's freeze requests, resent until every node has returned a signed receipt."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.devices.failover import Failover
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.freezes import (
    FREEZE_LIFE_MS,
    FreezeReceipt,
    FreezeRelay,
    FreezeRequest,
)
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet


@dataclass(frozen=True, slots=True)
class FreezeTally:
    """The receipts of a wallet's nodes for a freeze that covers it."""

    wallet: Wallet
    receipts: dict[bytes, FreezeReceipt]

    @property
    def liars(self) -> int:
        """The number of nodes that would have to break their confirmed freeze for the wallet to sign. It is 0
        if the nodes that are not frozen can form a quorum by themselves.
        """
        charter = self.wallet.charter
        holding = sum(receipt.left_ms > 0 for receipt in self.receipts.values())
        return max(0, charter.t - (charter.n - holding))

    @property
    def blocks_signing(self) -> bool:
        """True if too few unfrozen nodes remain to sign, assuming that the receipts are honest."""
        return self.liars > 0


@dataclass(slots=True)
class FreezeView:
    """An approver's request to freeze a wallet, or all if `wallet` is None, and the nodes' signed receipts."""

    wallet: Wallet | None
    said: FreezeRequest
    receipts: dict[bytes, FreezeReceipt] = field(default_factory=dict)

    @property
    def wallet_id(self) -> bytes:
        """The wallet id in the request's header."""
        return NO_ID if self.wallet is None else self.wallet.wallet_id

    def missing(self, roster: Roster) -> set[bytes]:
        """Return the identity keys of the nodes that have sent no receipt."""
        nodes = roster.nodes if self.wallet is None else self.wallet.charter.members
        return {node.identity for node in nodes} - self.receipts.keys()

    def tally(self, wallet: Wallet) -> FreezeTally:
        """Return what the wallet's nodes have confirmed for it."""
        nodes = (node for node in self.receipts if wallet.charter.participant(node) is not None)
        return FreezeTally(wallet, {node: self.receipts[node].about(wallet.wallet_id) for node in nodes})


class FreezeRequests:
    """The freezes that an approver has requested since the device started."""

    def __init__(self, roster: Roster, me: bytes, turning: Failover) -> None:
        self._roster = roster
        self._me = me
        self._turning = turning
        self.views: dict[bytes, FreezeView] = {}

    def freeze(self, wallet: Wallet | None, wanted_ms: int, turn: Turn) -> FreezeView:
        """Ask every node to freeze a wallet, or all, for `wanted_ms`. Return the view that collects their receipts."""
        view = FreezeView(wallet, FreezeRequest(turn.random(), wanted_ms))
        self.views[view.wallet_id] = view
        self._send(view, turn)
        return view

    def ask(self, turn: Turn) -> None:
        """Resend each freeze that some node has not answered."""
        for view in self.views.values():
            if view.missing(self._roster):
                self._send(view, turn)

    def receive(self, relay: FreezeRelay) -> None:
        """Store a node's receipt. Raise BadMessage unless it answers one of this approver's freezes."""
        message = open_inner(relay.letter, Kind.FREEZE_RECEIPT)
        body, header = message.body, message.header
        view = self.views.get(header.wallet_id)
        assert isinstance(body, FreezeReceipt)
        if view is None or header.cluster_id != self._roster.cluster_id:
            raise BadMessage("freeze-receipt", "the receipt is for a freeze that this device did not request")
        is_mine = (body.issuer, body.freeze_id) == (self._me, view.said.freeze_id)
        if not is_mine or header.sender not in {*view.receipts, *view.missing(self._roster)}:
            raise BadMessage(
                "freeze-receipt", "the receipt is for another freeze, or is not from a member of the wallet"
            )
        view.receipts[header.sender] = body

    def _send(self, view: FreezeView, turn: Turn) -> None:
        for coordinator in self._turning.all:
            turn.send(Kind.FREEZE, coordinator, view.said, wallet_id=view.wallet_id, life_ms=FREEZE_LIFE_MS)
