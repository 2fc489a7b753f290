"""A node's handler for channels: it passes orders to each wallet's member, and sends its replies and reports."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

from msgspec.structs import replace

from cluster.features.channels.protocol.members.orders import Order, Propose, Reply
from cluster.features.channels.protocol.members.signing_orders import AskNonces, Draft, SignCommitment
from cluster.features.channels.protocol.reports import MAX_SUSPENDED, Replies, Report
from cluster.features.channels.signer.addresses import AddressHandler
from cluster.features.channels.signer.batches import answer_batch, refuse_stranger
from cluster.features.channels.signer.fellows import Fellows
from cluster.features.channels.signer.fellowship.exchange import Exchange
from cluster.features.channels.signer.member import Member
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.recovery.backups import backup_items
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.features.channels.signer.storing.continuity import Continuity
from cluster.protocol.machine.pacing import rate_limits
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages import codec
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Identity, Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.channel.channels import ChannelAddressRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.clocks import ClockRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.roster.roster import Roster, digest
from cluster.signer.judge.chain_report import Spent
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.chain import ChainHandler
from cluster.signer.node.signing.signing import SigningHandler
from cluster.signer.node.vault import Vault
from cluster.signer.node.wallets.keygen import KeygenHandler
from cluster.signer.peers.heads import HeadHandler
from lightning.bolt3.tx import Tx
from lightning.duties import our_commitment
from lightning.values import encode
from lightning.views import MAX_FEE_COINS
from taproot import OutPoint

REPORT_EVERY_MS = 6_000
"""The longest time between two reports. Usually the node's greeting takes one along after 5 s."""

_QUIET = frozenset({AskNonces, Draft, SignCommitment, Propose})
"""The orders that change only nonces or the pending entry, whose certificate or else the next greeting soon follows."""


class ChannelHandler:
    """Holds a member for each of the node's channel wallets. `readers` has the coordinators that have greeted."""

    def __init__(
        self,
        roster: Roster,
        identity: Identity,
        vault: Vault,
        judge: Judge,
        keygen: KeygenHandler,
        heads: HeadHandler,
        chain: ChainHandler,
        signing: SigningHandler,
        readers: Collection[bytes],
        records: RecordLog,
    ) -> None:
        self._roster, self._identity = roster, identity
        self._secrets = ChannelSecrets.of(vault)
        self._judge, self._wallets, self._heads = judge, keygen.wallets, heads
        self._chain, self._signing, self._readers, self._records = chain, signing, readers, records
        self.members: dict[bytes, Member] = {}
        self.fellows = Fellows(roster, identity.public, self._members_of)
        self.addresses = AddressHandler(identity.public, readers, self.fellows)
        self.exchanges: dict[bytes, Exchange] = {}
        Exchange.register(self.fellows, self.exchanges)
        self._boots: dict[bytes, bytes] = {}
        self._restarts = rate_limits(2, REPORT_EVERY_MS)
        self._told_frozen: set[bytes] = set()
        self._reports: dict[bytes, Report] = {}
        self._reported: dict[tuple[bytes, bytes], tuple[Report, int]] = {}
        """By coordinator and wallet, the last report and the time at which it is due again."""

    def join(self, wallet_id: bytes, *, is_new: bool) -> None:
        """Become a member of a channel wallet. `is_new` is True unless its record is being replayed."""
        charter = self._wallets[wallet_id].first_charter
        continuity = Continuity(self._heads, charter, digest(codec.encode(charter)), is_new=is_new)
        membership = Membership(self._roster, self._identity, self._wallets, wallet_id, continuity)
        self.addresses.join(membership)
        standing = partial(self.addresses.standing, wallet_id)
        self.members[wallet_id] = Member(
            membership,
            self._secrets,
            self._judge,
            self._chain,
            self._records,
            self._signing,
            standing,
        )
        self.exchanges[wallet_id] = Exchange(self.members[wallet_id], self.fellows)

    def _members_of(self, wallet_id: bytes) -> tuple[bytes, ...]:
        return self.members[wallet_id].membership.group.members if wallet_id in self.members else ()

    def has_channels(self, wallet_id: bytes) -> bool:
        """Return False if the wallet has no channel that holds coins, or soon may."""
        member = self.members.get(wallet_id)
        # The member's own view decides, or a host that stops the log would block changes of the roster for good.
        return member is not None and any(map(member.stakes.holds_coins, member.membership.channels))

    def backup_items(self, wallet_id: bytes) -> list[bytes]:
        """Return what a wallet's backup must hold of its channels."""
        return backup_items(self.members[wallet_id].hosts.kept) if wallet_id in self.members else []

    def is_claim(self, wallet_id: bytes, spent: Spent, turn: Turn) -> bool:
        """Return True if a confirmed spend of a wallet's coins only paid for one of our commitments."""
        return wallet_id in self.members and self.members[wallet_id].claiming.recognises(spent, turn)

    def may_be_claim(self, wallet_id: bytes, spent: Spent) -> bool:
        """Return True if a channel wallet's spend begins with an output that may be of an unknown commitment."""
        try:
            first = OutPoint(*Tx.parse(spent.unsigned_tx).inputs[0].outpoint)
        except ValueError:
            return False
        member, coins = self.members.get(wallet_id), [point for point, *_ in spent.coins]
        if member is None or len(coins) > MAX_FEE_COINS or first in coins:
            return False
        return not any(our_commitment(channel, first.txid) for channel in member.membership.channels)

    @property
    def needs_anchor(self) -> bool:
        """True once a member may have made promises in this run, so that every commit must move the anchor."""
        return any(member.membership.continuity.is_confirmed for member in self.members.values())

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Pass a new or replayed record to the member of its wallet."""
        if isinstance(entry, SnapshotRecord):
            for member in self.members.values():
                member.claiming.past.forget_recent()
        if isinstance(entry, ChannelAddressRecord):
            self.addresses.apply(entry, wallet_id)
        if wallet_id in self.members:
            self.members[wallet_id].apply(entry)

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record about channels that a snapshot may archive."""
        if isinstance(entry, ChannelAddressRecord):
            return self.addresses.needs(entry, wallet_id)
        return wallet_id not in self.members or self.members[wallet_id].needs(entry)

    def receive(self, message: Message, turn: Turn) -> bool:
        """Carry out a coordinator's orders, and send one reply for each. Return False if the next report can wait.

        Raise BadMessage if they cannot be counted.
        """
        assert isinstance(message.body, ChannelPayload)
        member, sender = self.members.get(message.header.wallet_id), message.header.sender
        kinds, before = set[type](), member and member.membership.state

        def obey(order: Order) -> Reply:
            kinds.add(type(order))
            return refuse_stranger(order) if member is None else member.obey(sender, turn, order)

        turn.reply(message, Kind.CHANNEL_REPLIES, ChannelPayload(answer_batch(message.body.payload, obey)))
        # An entry can bring the certificate of the one before it.
        return member is not None and (not kinds <= _QUIET or member.membership.state is not before)

    def greeted(self, coordinator: bytes, boot_id: bytes, now_ms: int) -> None:
        """Make the addresses, the reports and any news of a freeze due for a coordinator that has restarted."""
        if self._boots.get(coordinator) != boot_id:
            self._boots[coordinator] = boot_id
            # A heartbeat goes to all coordinators, and a flood of them would hide the peers' echoes.
            if self._restarts[coordinator].take(now_ms):
                self._told_frozen.clear()
            self.addresses.greeted(coordinator)
            for wallet_id in self.members:
                self._reported.pop((coordinator, wallet_id), None)

    def repeat(self, turn: Turn) -> None:
        """Send the addresses and reports with the node's greeting, so that a coordinator wakes once for all."""
        self.addresses.repeat(turn)
        just_sent_ms = turn.now.monotonic_ms + REPORT_EVERY_MS
        self._reported = {key: last for key, last in self._reported.items() if last[1] == just_sent_ms}
        for wallet_id, report in self._reports.items():
            self._report(wallet_id, report, turn)

    def tick(self, turn: Turn) -> bool:
        """Judge this start, and send the reports that are new or due.

        Return True if a member's report has changed, since a spend may wait for its state, readiness or view.
        """
        before = dict(self._reports)
        self.addresses.tick(turn)
        for wallet_id, member in self.members.items():
            member.membership.check_rebuilt(turn)
            if member.membership.continuity.tick(turn):
                # After a crash the anchor may lack the last promise. A commit moves it before that is sent again.
                turn.store(ClockRecord(turn.now.wall_ms, self._judge.budget_time(turn.now)))
            report = replace(
                member.report(turn), held_exits=member.expiries.held(), suspended=self._suspended()
            )
            self._reports[wallet_id] = report
            self._report(wallet_id, report, turn)
            self.exchanges[wallet_id].tick(report, turn)
        return self._reports != before

    def _suspended(self) -> tuple[bytes, ...]:
        """Return the suspended keys. A removed client stays among them, or its invoices would be payable again."""
        roster = self._roster
        keys = sorted(
            self._judge.suspensions.keys,
            key=lambda key: (roster.role_of(key) not in {"client", "receiver"}, key),
        )
        return tuple(keys[:MAX_SUSPENDED])

    def is_heartbeat_due(self) -> bool:
        """Return True once after each freeze or thaw, of which the host must hear before it adds an HTLC."""
        before, self._told_frozen = self._told_frozen, set(filter(self._judge.frozen, self.members))
        return before != self._told_frozen

    def due(self) -> int | None:
        """Return the next deadline on the monotonic clock, or None."""
        dues = [due for (to, _), (_, due) in self._reported.items() if to in self._readers]
        dues += [each.due_ms for each in self.exchanges.values() if each.due_ms is not None]
        return min(dues, default=None)

    def _report(self, wallet_id: bytes, report: Report, turn: Turn) -> None:
        now_ms = turn.now.monotonic_ms
        for coordinator in self._readers:
            last, due_ms = self._reported.get((coordinator, wallet_id), (None, now_ms))
            # The host knows the height that it has certified, and a report for each entry would only cost time.
            if last is None or report != replace(last, height=report.height) or due_ms <= now_ms:
                body = ChannelPayload(encode(Replies(report=report)))
                turn.send(Kind.CHANNEL_REPLIES, coordinator, body, wallet_id=wallet_id)
                self._reported[coordinator, wallet_id] = report, now_ms + REPORT_EVERY_MS
