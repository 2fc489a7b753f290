"""Wallets that nodes give back to a coordinator which has lost them: taken once their members stand by them."""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.coordinator.plans import MAX_MAKINGS, Keygen, Keygens, Stage
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, decode, open_inner
from cluster.messages.kinds import (
    HeldWallet,
    HeldWalletId,
    KeygenRequest,
    Kind,
)
from cluster.records.held import WalletHeld
from cluster.records.journal import CopyConfirmed, KeygenFailed, UsedRecord, WalletComplete
from cluster.records.log import Body
from cluster.roster.roster import Roster, RosterError, digest
from cluster.wallets.charter import Charter, check_charter
from cluster.wallets.scheme import KeygenTrouble
from cluster.wallets.used import vouched_indexes
from cluster.wallets.wallet import Wallet, known_keys, read_wallet

MAX_DOUBTED = 64
"""How many wallets that nobody vouched for yet are kept in memory, of each node that brought them."""


@dataclass(slots=True)
class _Doubted:
    """A wallet that nodes gave back without any proof, and who stands by it."""

    held: HeldWallet
    wallet: Wallet
    brought_by: set[bytes] = field(default_factory=set)
    acks: dict[int, bytes] = field(default_factory=dict)


class HeldWallets:
    """Takes wallets from nodes, and what they say of used addresses."""

    def __init__(self, roster: Roster, makings: Keygens) -> None:
        self._roster = roster
        self._makings = makings
        self._used: dict[bytes, dict[bytes, HeldWalletId]] = {}
        self._doubted: dict[tuple[bytes, bytes], _Doubted] = {}

    def lacks(self, wallet_id: bytes) -> bool:
        """Whether no such wallet is finished here: what was only proposed under its id may be another."""
        known = self._makings.wallets.get(wallet_id)
        return known is None or not known.may_sign

    def take(self, node: bytes, held: HeldWallet, turn: Turn) -> None:
        """Take a wallet that is not here yet from a node; BadMessage says why it proves nothing."""
        if len(self._makings.all) >= MAX_MAKINGS:
            raise BadMessage("held-wallet", "there are too many wallets here")
        try:
            charter = decode(held.charter, Charter)
            check_charter(charter, self._roster)
            wallet = read_wallet(charter, held.recovery_data, known_keys(self._makings.wallets))
        except (ValueError, RosterError, KeygenTrouble):
            raise BadMessage("held-wallet", "it is no wallet of this cluster") from None
        known = self._makings.wallets.get(charter.wallet_id)
        if known is not None and (known.may_sign or not held.acks):
            return
        if held.acks and not wallet.acknowledged(held.acks):
            raise BadMessage("held-wallet", "its members have not acknowledged it")
        if held.request and not self._was_proposed(held):
            raise BadMessage("held-wallet", "no client proposed it")
        if not held.acks and not held.request:
            self._doubt(node, held, wallet)
            return
        self._keep(held, wallet, (), turn)

    def _doubt(self, node: bytes, held: HeldWallet, wallet: Wallet) -> None:
        """A rebuilt node may know neither who proposed it nor who acknowledged it: the members say so anew.

        A node that hands in false recovery data, first or without end, does not stand in the way of the true.
        """
        offer = digest(held.charter), digest(held.recovery_data)
        self._doubted[offer] = self._doubted.pop(offer, _Doubted(held, wallet))
        self._doubted[offer].brought_by.add(node)
        brought = [one for one, doubted in self._doubted.items() if node in doubted.brought_by]
        for old in brought[:-MAX_DOUBTED]:
            self._doubted[old].brought_by.discard(node)
            if not self._doubted[old].brought_by:
                del self._doubted[old]

    def acknowledged(self, message: Message, ack: bytes, turn: Turn) -> None:
        """A member stands by a wallet that nobody vouched for: once as many do as sign, at least one is honest."""
        charter = message.header.request_id
        offers = {offer: one for offer, one in self._doubted.items() if offer[0] == charter}
        if not offers:
            raise BadMessage("keygen-unknown", "no such wallet was proposed here")
        for offer, doubted in offers.items():
            participant = doubted.wallet.charter.participant(message.header.sender)
            if participant is not None and doubted.wallet.acknowledged_by(participant, ack):
                doubted.acks[participant] = ack
                self._settle(offer, doubted, turn)
                return
        raise BadMessage("keygen-ack", "the acknowledgement is not for this recovery data")

    def _settle(self, offer: tuple[bytes, bytes], doubted: _Doubted, turn: Turn) -> None:
        """Keep it once enough members stand by it."""
        wallet, acks = doubted.wallet, doubted.acks
        if len(acks) < min(wallet.charter.t, wallet.charter.n):
            return
        del self._doubted[offer]
        if not self.lacks(wallet.wallet_id):
            return
        if len(acks) == wallet.charter.n:
            self._keep(replace(doubted.held, acks=tuple(acks[i] for i in sorted(acks))), wallet, (), turn)
        else:
            self._keep(doubted.held, wallet, tuple(acks.values()), turn)

    def _keep(self, held: HeldWallet, wallet: Wallet, acks: tuple[bytes, ...], turn: Turn) -> None:
        """It is a wallet of this cluster, as all its members say, or these."""
        charter, now_ms = wallet.charter, turn.now.wall_ms
        entries: list[Body] = [
            KeygenFailed(now_ms, other.digest, other.session_id, "keygen-other")
            for other in self._others(charter)
        ]
        entries += [WalletHeld(now_ms, held.charter, held.recovery_data, held.request)]
        entries += [WalletComplete(now_ms, held.acks)] if held.acks else []
        entries += [CopyConfirmed(now_ms, ack) for ack in acks]
        for entry in entries:
            turn.store(entry, charter.wallet_id)
        self._catch_up(wallet, turn)

    def _others(self, charter: Charter) -> list[Keygen]:
        """What was proposed under the id of a wallet that is another: a stolen client chooses any."""
        same_id = (one for one in self._makings.all.values() if one.charter.wallet_id == charter.wallet_id)
        return [one for one in same_id if one.charter != charter and one.stage != Stage.FAILED]

    def _was_proposed(self, held: HeldWallet) -> bool:
        """Whether an enrolled client signed that it wants exactly this charter."""
        for signed in held.request:
            message = open_inner(signed, Kind.KEYGEN_REQUEST)
            assert isinstance(message.body, KeygenRequest)
            enrolled = self._roster.client(message.header.sender) is not None
            return enrolled and message.body.charter == held.charter
        return False

    def receive_used(self, node: bytes, held: tuple[HeldWalletId, ...], turn: Turn) -> None:
        """A node says which addresses it has seen used; so many as t nodes say are, count."""
        self._used[node] = {one.wallet_id: one for one in held}
        for one in held:
            wallet = self._makings.wallets.get(one.wallet_id)
            if wallet is not None:
                self._catch_up(wallet, turn)

    def _catch_up(self, wallet: Wallet, turn: Turn) -> None:
        """Count the addresses as used that enough of its members say are."""
        known, used = self._makings.wallets[wallet.wallet_id], vouched_indexes(wallet.charter, self._used)
        if used is not None and known.having_used(*used) is not known:
            turn.store(UsedRecord(turn.now.wall_ms, *used), wallet.wallet_id)
