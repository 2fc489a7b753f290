"""An approver's freeze requests, resent until every node has returned a signed receipt."""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.devices.failover import Failover
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.freezes import FREEZE_LIFE_MS, FreezeReceipt, FreezeRelay, FreezeRequest
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet


@dataclass(slots=True)
class FreezeView:
    """An approver's request that the nodes stop signing for a wallet (a freeze), and their signed confirmations."""

    wallet: Wallet
    said: FreezeRequest
    receipts: dict[bytes, FreezeReceipt] = field(default_factory=dict)

    @property
    def holding(self) -> tuple[bytes, ...]:
        """The identity keys of the nodes that confirm that they currently keep the wallet frozen for this approver."""
        members = {member.identity for member in self.wallet.charter.members}
        return tuple(node for node, receipt in self.receipts.items() if receipt.left_ms and node in members)

    @property
    def liars(self) -> int:
        """The number of nodes that would have to break their confirmed freeze for the wallet to sign. It is 0
        if the nodes that are not frozen can form a quorum by themselves.
        """
        charter = self.wallet.charter
        return max(0, charter.t - (charter.n - len(self.holding)))

    @property
    def blocks_signing(self) -> bool:
        """True if too few unfrozen nodes remain to sign, assuming that the receipts are honest."""
        return self.liars > 0

    @property
    def answered(self) -> bool:
        """True if every node of the wallet has sent a receipt."""
        return all(member.identity in self.receipts for member in self.wallet.charter.members)


class FreezeRequests:
    """The freezes that an approver has requested since the device started."""

    def __init__(self, roster: Roster, me: bytes, turning: Failover) -> None:
        self._roster = roster
        self._me = me
        self._turning = turning
        self.views: dict[bytes, FreezeView] = {}

    def freeze(self, wallet: Wallet, wanted_ms: int, turn: Turn) -> FreezeView:
        """Ask every node to freeze a wallet for `wanted_ms`, and return the view that collects their receipts."""
        view = FreezeView(wallet, FreezeRequest(turn.random(), wanted_ms))
        self.views[wallet.wallet_id] = view
        self._send(view, turn)
        return view

    def ask(self, turn: Turn) -> None:
        """Resend each freeze that some node has not answered."""
        for view in self.views.values():
            if not view.answered:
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
        if not is_mine or view.wallet.charter.participant(header.sender) is None:
            raise BadMessage(
                "freeze-receipt", "the receipt is for another freeze, or is not from a member of the wallet"
            )
        view.receipts[header.sender] = body

    def _send(self, view: FreezeView, turn: Turn) -> None:
        for coordinator in self._turning.all:
            turn.send(
                Kind.FREEZE, coordinator, view.said, wallet_id=view.wallet.wallet_id, life_ms=FREEZE_LIFE_MS
            )
