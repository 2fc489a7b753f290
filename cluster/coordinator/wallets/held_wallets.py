"""Recovers a coordinator's lost wallets from the nodes. A wallet is accepted only with its members' signatures."""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.coordinator.wallets.keygens import MAX_KEYGENS, Keygen, Keygens, Stage
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, decode, header_of, open_inner
from cluster.protocol.messages.kinds import HeldWallet, HeldWalletId, KeygenRequest, Kind
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import CopyConfirmed, KeygenFailed, UsedRecord, WalletComplete
from cluster.protocol.records.log import Body
from cluster.protocol.roster.roster import Roster, RosterError, digest
from cluster.protocol.wallets.charter import Charter, check_charter
from cluster.protocol.wallets.origin import holders_in
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.used import vouched_indexes
from cluster.protocol.wallets.wallet import Wallet, known_keys, read_wallet

MAX_UNPROVEN = 64
"""The maximum number of unacknowledged wallets kept in memory for each node that offered them."""


@dataclass(slots=True)
class _Unproven:
    """A node's copy of a wallet that the coordinator lost, held until enough members confirm it by signature."""

    held: HeldWallet
    wallet: Wallet
    brought_by: set[bytes] = field(default_factory=set)
    acks: dict[int, bytes] = field(default_factory=dict)


class HeldWallets:
    """Restores a coordinator's lost wallets and used address indexes from what the nodes report."""

    def __init__(self, roster: Roster, makings: Keygens) -> None:
        self._roster = roster
        self._keygens = makings
        self._used: dict[bytes, dict[bytes, HeldWalletId]] = {}
        self._unproven: dict[tuple[bytes, bytes], _Unproven] = {}

    def lacks(self, wallet_id: bytes) -> bool:
        """Return True if this wallet is unknown to the coordinator, or is known but not yet able to sign."""
        known = self._keygens.wallets.get(wallet_id)
        return known is None or not known.may_sign

    def lacks_only_acks(self, wallet_id: bytes) -> bool:
        """Return True if this wallet can sign, but cannot receive until more members have acknowledged it."""
        known = self._keygens.wallets.get(wallet_id)
        return known is not None and known.may_sign and not known.may_receive

    def take(self, node: bytes, held: HeldWallet, turn: Turn) -> None:
        """Restore a wallet that this coordinator lacks from a node's copy. Raise BadMessage if it fails
        verification.
        """
        if len(self._keygens.all) >= MAX_KEYGENS:
            raise BadMessage("held-wallet", "the coordinator has too many wallets")
        try:
            charter = decode(held.charter, Charter)
            check_charter(charter, self._roster, is_made=True)
            wallet = read_wallet(charter, held.recovery_data, known_keys(self._keygens.wallets))
        except (ValueError, RosterError, KeygenError):
            raise BadMessage("held-wallet", "the node's copy is not a valid wallet of this cluster") from None
        known = self._keygens.wallets.get(charter.wallet_id)
        if known is not None and self.lacks_only_acks(known.wallet_id) and known.acknowledged(held.acks):
            turn.store(WalletComplete(turn.now.wall_ms, held.acks), known.wallet_id)
            return
        if known is not None and (known.may_sign or not held.acks):
            return
        if held.acks and not wallet.acknowledged(held.acks):
            raise BadMessage("held-wallet", "the wallet's members have not acknowledged it")
        if any(self._roster.standing(header_of(signed.letter).sender).is_gone for signed in held.request):
            held = replace(held, request=())  # its proposal proves nothing now, but the acknowledgements do
        if held.request and not self._was_proposed(held):
            raise BadMessage("held-wallet", "no enrolled client proposed the wallet")
        # A share link proves the wallet too, and its first members may be gone.
        if not held.acks and not held.request and holders_in(self._roster, wallet) is None:
            self._hold_unproven(node, held, wallet)
            return
        self._store(held, wallet, (), turn)

    def _hold_unproven(self, node: bytes, held: HeldWallet, wallet: Wallet) -> None:
        """Keep an offered wallet in memory until its members acknowledge it again.

        A node restored from a backup offers its wallets with neither the proposal nor the acknowledgements.
        Each version of the recovery data is tracked separately, so that a false one cannot block the true one.
        """
        offer = digest(held.charter), digest(held.recovery_data)
        self._unproven[offer] = self._unproven.pop(offer, _Unproven(held, wallet))
        self._unproven[offer].brought_by.add(node)
        brought = [key for key, unproven in self._unproven.items() if node in unproven.brought_by]
        for old in brought[:-MAX_UNPROVEN]:
            self._unproven[old].brought_by.discard(node)
            if not self._unproven[old].brought_by:
                del self._unproven[old]

    def acknowledged(self, message: Message, ack: bytes, turn: Turn) -> None:
        """Count a member's signed acknowledgement of a wallet that is being restored from the nodes. The wallet
        is stored once t (its threshold) members have acknowledged it, since at least one of them is honest.
        """
        charter = message.header.request_id
        offers = {offer: unproven for offer, unproven in self._unproven.items() if offer[0] == charter}
        if not offers:
            raise BadMessage("keygen-unknown", "no such wallet was proposed to this coordinator")
        for offer, candidate in offers.items():
            participant = candidate.wallet.charter.participant(message.header.sender)
            if participant is not None and candidate.wallet.acknowledged_by(participant, ack):
                candidate.acks[participant] = ack
                self._settle(offer, candidate, turn)
                return
        raise BadMessage("keygen-ack", "the acknowledgement is not for this recovery data")

    def _settle(self, offer: tuple[bytes, bytes], doubted: _Unproven, turn: Turn) -> None:
        """Store a wallet that is being restored from the nodes, once a threshold of its members has acknowledged it."""
        wallet, acks = doubted.wallet, doubted.acks
        if len(acks) < min(wallet.charter.t, wallet.charter.n):
            return
        del self._unproven[offer]
        if not self.lacks(wallet.wallet_id):
            return
        if len(acks) == wallet.charter.n:
            self._store(replace(doubted.held, acks=tuple(acks[i] for i in sorted(acks))), wallet, (), turn)
        else:
            self._store(doubted.held, wallet, tuple(acks.values()), turn)

    def _store(self, held: HeldWallet, wallet: Wallet, acks: tuple[bytes, ...], turn: Turn) -> None:
        """Store a wallet recovered from the nodes. Mark as failed any other wallet proposal that uses its id."""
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
        """Return the rival wallet proposals that use this charter's wallet id, as a compromised client could make."""
        same_id = (
            keygen for keygen in self._keygens.all.values() if keygen.charter.wallet_id == charter.wallet_id
        )
        return [keygen for keygen in same_id if keygen.charter != charter and keygen.stage != Stage.FAILED]

    def _was_proposed(self, held: HeldWallet) -> bool:
        """Return True if an enrolled client signed a proposal of exactly this charter."""
        for signed in held.request:
            message = open_inner(signed, Kind.KEYGEN_REQUEST)
            assert isinstance(message.body, KeygenRequest)
            enrolled = self._roster.client(message.header.sender) is not None
            return enrolled and message.body.charter == held.charter
        return False

    def receive_used(self, node: bytes, held: tuple[HeldWalletId, ...], turn: Turn) -> None:
        """Note how many addresses a node says each wallet has used. This counts once a threshold of nodes agrees."""
        self._used[node] = {report.wallet_id: report for report in held}
        for report in held:
            wallet = self._keygens.wallets.get(report.wallet_id)
            if wallet is not None:
                self._catch_up(wallet, turn)

    def _catch_up(self, wallet: Wallet, turn: Turn) -> None:
        """Advance the wallet's used address indexes to those that enough members report."""
        known = self._keygens.wallets[wallet.wallet_id]
        used = vouched_indexes(known.charter, self._used)
        if used is not None and known.with_used(*used) is not known:
            turn.store(UsedRecord(turn.now.wall_ms, *used), wallet.wallet_id)
