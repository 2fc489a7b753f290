"""A node's part in resharing: it deals its share, checks and signs for its new one, and acknowledges the result.

A node deals only for changes that it has signed, so its owner has approved them and its own delay has passed.
Receiving gives nothing away, and needs no approval. Each step is stored together with the statement that it makes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.attempt import Attempt
from cluster.protocol.members.dealing_statements import Accused, Certified, Contributed, Dealing, Declined
from cluster.protocol.members.exchange import publish
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.members.statements import ACKNOWLEDGEMENT, Edits
from cluster.protocol.members.targets import Target
from cluster.protocol.messages.codec import Identity, decode
from cluster.protocol.records.journal import UsedRecord, WalletComplete, WalletCreationTime, WalletRecord
from cluster.protocol.records.members import LinkRecord, SeatTaken, ShareCertified, ShareDealt
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import Origin, origin_of
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.members.member_reports import MEMBER_CHANGE
from cluster.signer.node.members.members import MemberHandler
from cluster.signer.node.members.share_book import ShareBook
from cluster.signer.node.vault import Vault
from cluster.signer.node.wallets.keygen import KeygenHandler
from cluster.signer.node.wallets.wallet_copies import copy_of, has_conflict, host_key_rival, received
from cluster.signer.peers.heads import HeadHandler
from frost.reshare import BadShare

if TYPE_CHECKING:
    from cluster.signer.node.wallets.channel_rules import ChannelDealing


class Hold(StrEnum):
    """Why a node has not yet done its part of an attempt."""

    UNAPPROVED = "unapproved"
    """It has not signed every change that the attempt carries out."""
    UNSEEN = "unseen"
    """Several changes add up to holders and a threshold that its owner has not seen together."""
    OUTNUMBERED = "outnumbered"
    """It has taken part in a rival with a number at least as high."""
    DISTRUSTED = "distrusted"
    """One of the new holders is suspended here, or was removed by a rival."""
    FROZEN = "frozen"
    UNCONFIRMED = "unconfirmed"
    """Its rollback check has not passed."""
    FORGOT = "forgot"
    CONFLICT = "conflict"
    NO_WALLET = "no-wallet"
    NO_DEALERS = "no-dealers"
    """Fewer than t have dealt, or no coordinator has chosen among them."""
    CHANNELS = "channels"
    """The log of this channel wallet could not pass safely to the new holders."""
    UNFIT = "unfit"
    """It is to join a channel wallet, and lacks what a member needs."""
    LOCKED = "locked"
    """Only the owner's unlock is missing, on a phone."""


@dataclass(frozen=True, slots=True)
class Duty:
    """A step that an attempt needs from this node, and what holds it up, or None if it is due."""

    attempt: Attempt
    is_dealing: bool
    hold: Hold | None


class DealingHandler:
    """Deals, receives and acknowledges shares, whenever the roster store shows that this is due."""

    def __init__(
        self,
        roster: Roster,
        identity: Identity,
        vault: Vault,
        judge: Judge,
        members: MemberHandler,
        keygen: KeygenHandler,
        heads: HeadHandler,
        is_frozen: Callable[[bytes], bool],
    ) -> None:
        self._roster = roster
        self._identity = identity
        self._me = identity.public
        self._vault = vault
        self._judge = judge
        self._members = members
        self._roster_store = members.roster_store
        self._keygen = keygen
        self._heads = heads
        self.book = ShareBook(self._me)
        self._origins: dict[bytes, Origin | None] = {}
        self._has_copy: dict[bytes, tuple[int, bool]] = {}
        self._for_channels: dict[bytes, bool] = {}
        self._unusable: set[bytes] = set()
        self._is_frozen = is_frozen
        self.channels: ChannelDealing | None = None
        """The further rules of channel wallets, once this node is a member of one."""

    def tick(self, turn: Turn) -> None:
        """Take every step that is due."""
        if not self._roster_store.history.shares and not self._roster_store.highest_number:
            return
        if self.channels is not None:
            self.channels.tick(turn)
        self._acknowledge_all(turn)  # before dealing for a later change, which would forbid it
        for is_dealing in (True, False):
            for duty in [duty for duty in self.duties() if duty.is_dealing is is_dealing]:
                self._carry_out(duty, turn)
        self._members.assemble(turn)
        self._acknowledge_all(turn)

    def check(self, edits: Edits) -> None:
        """Raise ValueError if a change gives the id, name or index of a wallet of this node to another key.

        Also if a channel wallet's channels must close first.
        """
        charters = [wallet.charter for wallet in self._keygen.wallets.values()]
        if self.channels is not None:
            self.channels.check(edits)
        for origin in (wallet.origin for wallet in edits.wallets if self._wallet_of(wallet.origin) is None):
            if any(origin.wallet_id == own.wallet_id or origin.name == own.name for own in charters):
                raise ValueError(
                    f"the change's key of wallet {origin.name} is not the one that this node has"
                )
            if own := host_key_rival(self._roster_store.history.current, edits, origin, charters):
                raise ValueError(
                    f"the change's wallet {origin.name} would use the same host key as wallet {own.name} "
                    f"(index {own.index}); refuse the change"
                )

    # What is due.

    def duties(self) -> Iterator[Duty]:
        """Yield the steps that unfinished attempts still need from this node."""
        for attempt in self._roster_store.dealings.attempts.values():
            if attempt.has_failed or attempt.proposal.id in self._unusable:
                continue
            is_awaited = self._me in attempt.dealers and not self.book.has_dealt(attempt.proposal)
            if is_awaited and self._is_time_to_deal(attempt):
                yield Duty(attempt, True, self._dealing_hold(attempt))
            is_receiver = attempt.is_linked and self._me in attempt.target.holders
            if is_receiver and not self.book.has_certified(attempt.proposal):
                yield Duty(attempt, False, self._receiving_hold(attempt))

    def _is_time_to_deal(self, attempt: Attempt) -> bool:
        """Return False if a contribution is needless or early, since nobody can take one back.

        Dealing before the roster link saves an air-gapped signer a round trip. It is done only if every
        dealer is required, no other change competes, and the newcomers alone cannot open a contribution.
        """
        if attempt.is_linked:
            return not attempt.chosen(self._coordinators())
        is_alone = len(self._roster_store.unlinked_node_changes()) == 1
        return attempt.is_forced and is_alone and len(attempt.newcomers) < attempt.target.t

    def _dealing_hold(self, attempt: Attempt) -> Hold | None:
        target, wallet = attempt.target, self._wallet_of(attempt.target.origin)
        if not all(map(self._members.has_signed, attempt.changes)):
            return Hold.UNAPPROVED
        if not self.book.has_approved_holders(attempt):
            return Hold.UNSEEN
        if not self.book.is_open_to(target.key_id, attempt.proposal):
            return Hold.OUTNUMBERED
        if not (self._roster_store.history.removed | self._judge.suspensions.keys).isdisjoint(target.holders):
            return Hold.DISTRUSTED
        if self.channels is not None and self.channels.is_unsafe(attempt):
            return Hold.CHANNELS
        if wallet is None or (wallet.holders.id if wallet.holders else target.key_id) != attempt.parent.id:
            return Hold.NO_WALLET
        # Reporting a theft freezes the wallet, and must not keep the thief's share in use.
        is_theft = target.gone(Exit.STOLEN) - attempt.parent.target.gone(Exit.STOLEN)
        if self._is_frozen(wallet.wallet_id) and not is_theft:
            return Hold.FROZEN
        return self._last_hold()

    def _receiving_hold(self, attempt: Attempt) -> Hold | None:
        origin = attempt.target.origin
        if self.book.has_forgotten:
            return Hold.FORGOT
        if not self.book.is_open_to(attempt.target.key_id, attempt.proposal):
            return Hold.OUTNUMBERED
        if self._wallet_of(origin) is None:
            if has_conflict(origin, self._keygen.plans.values()) or self._shares_host_key(origin):
                return Hold.CONFLICT
            if not self._is_copied(origin):
                return Hold.NO_WALLET
            if not all(self._keygen.fitness()) and self._is_for_channels(origin):
                return Hold.UNFIT
        return self._last_hold() if attempt.chosen(self._coordinators()) else Hold.NO_DEALERS

    def _is_for_channels(self, origin: Origin) -> bool:
        if origin.key_id not in self._for_channels:
            found = received(self._roster_store, origin)
            assert found is not None  # `_is_copied` has said so
            self._for_channels[origin.key_id] = is_channel_wallet(decode(found.copy.charter, Charter))
        return self._for_channels[origin.key_id]

    def _last_hold(self) -> Hold | None:
        if not self._heads.settled:
            return Hold.UNCONFIRMED
        return None if self._vault.is_open else Hold.LOCKED

    def _coordinators(self) -> list[bytes]:
        return [
            key
            for key in self._roster_store.history.current.members
            if self._roster_store.history.is_coordinator(key)
        ]

    def _wallet_of(self, origin: Origin) -> Wallet | None:
        wallet = self._keygen.wallets.get(origin.wallet_id)
        if wallet is not None and origin.wallet_id not in self._origins:
            self._origins[origin.wallet_id] = origin_of(wallet)
        return wallet if self._origins.get(origin.wallet_id) == origin else None

    def _shares_host_key(self, origin: Origin) -> bool:
        """Return True if a key that was named earlier would give this node a wallet of the same index or name."""
        for key_id, target in self._roster_store.history.current.targets.items():
            other = target.origin
            if key_id == origin.key_id:
                return False
            is_alike = (
                other.index == origin.index
                or other.name == origin.name
                or other.wallet_id == origin.wallet_id
            )
            if is_alike and self._me in target.holders:
                return True
        return False

    def _is_copied(self, origin: Origin) -> bool:
        version, is_copied = self._has_copy.get(origin.key_id, (-1, False))
        if version != self._roster_store.version:
            is_copied = received(self._roster_store, origin) is not None
            self._has_copy[origin.key_id] = self._roster_store.version, is_copied
        return is_copied

    # Steps.

    def _carry_out(self, duty: Duty, turn: Turn) -> None:
        attempt = duty.attempt
        if duty.hold is None:
            (self._deal if duty.is_dealing else self._receive)(attempt, turn)
        elif duty.hold in {Hold.FORGOT, Hold.CONFLICT} and not self._has_said(attempt, Declined):
            self._say(
                Declined(attempt.proposal.id, "forgot" if duty.hold is Hold.FORGOT else "conflict"), turn
            )

    def _has_said(self, attempt: Attempt, kind: type[Dealing]) -> bool:
        return any(author == self._me for author, _, _ in attempt.of_kind(kind))

    def _say(self, body: Dealing, turn: Turn) -> None:
        publish(self._roster_store, body, self._identity, turn.now.wall_ms, turn.store)

    def _deal(self, attempt: Attempt, turn: Turn) -> None:
        proposal, wallet = attempt.proposal, self._keygen.wallets[attempt.target.origin.wallet_id]
        contribution = self._vault.deal(wallet, attempt.parent.public, proposal)
        turn.store(
            ShareDealt(turn.now.wall_ms, attempt.target.key_id, proposal.id, proposal.number.to_bytes(8))
        )
        self._say(Contributed(proposal.id, contribution), turn)

    def _receive(self, attempt: Attempt, turn: Turn) -> None:
        proposal, ids = attempt.proposal, attempt.chosen(self._coordinators())
        chosen = {key: found for key in ids if (found := attempt.contribution(key))}
        index = attempt.target.origin.index
        try:
            transcript, certificate = self._vault.certify(
                index, attempt.parent.public, proposal, [*chosen.values()]
            )
        except BadShare as bad:
            key, wrong = next((key, found) for key, found in chosen.items() if found.dealer in bad.dealers)
            self._say(Accused(proposal.id, key, self._vault.accuse(index, proposal, wrong)), turn)
            self._give_up(
                attempt,
                f"{self._roster.name_of(attempt.said[key].statement.author)} dealt a wrong share",
                turn,
            )
        except ValueError:
            self._give_up(attempt, "the dealers' contributions add up to no usable share", turn)
        else:
            number = proposal.number.to_bytes(8)
            turn.store(ShareCertified(turn.now.wall_ms, attempt.target.key_id, proposal.id, number))
            self._say(Certified(proposal.id, ids, transcript.id, certificate), turn)

    def _give_up(self, attempt: Attempt, why: str, turn: Turn) -> None:
        self._unusable.add(attempt.proposal.id)
        text = f"{why}, so the old shares stay in use; see `assent member list`"
        turn.notify(Notice(attempt.proposal.id, attempt.target.origin.name, text, MEMBER_CHANGE))

    def _acknowledge_all(self, turn: Turn) -> None:
        for attempt in self._roster_store.dealings.attempts.values():
            if attempt.is_linked and attempt.newcomers and self.book.has_dealt(attempt.proposal):
                self._pass_on(attempt.target, turn)
        for chain in self._roster_store.history.shares.values():
            if self._has_dealt_to_newcomers(chain):  # the link may have come after the copies were archived
                self._pass_on(chain.current.target, turn)
            self._take_wallet(chain, turn)
            if (
                self._me in chain.awaited(chain.current)
                and self._heads.settled
                and self.book.may_acknowledge(chain)
            ):
                self._acknowledge(chain, turn)

    def _has_dealt_to_newcomers(self, chain: ShareChain) -> bool:
        """Return True if this node dealt for the epoch that counts, and a newcomer has not acknowledged it."""
        epoch = chain.current
        if epoch.parent is None or chain.awaited(epoch) <= set(epoch.parent.target.holders):
            return False
        proposal = epoch.parent.proposal_for(epoch.target)
        return proposal is not None and self.book.has_dealt(proposal)

    def _pass_on(self, target: Target, turn: Turn) -> None:
        copies = self._roster_store.dealings.copies(target.key_id)
        wallet = self._wallet_of(target.origin)
        if wallet is not None and not any(
            author == self._me and copy.topic == target.id for author, copy in copies
        ):
            self._say(copy_of(wallet, self._keygen.plan_of(wallet.wallet_id), target.id), turn)

    def _take_wallet(self, chain: ShareChain, turn: Turn) -> None:
        """Store the wallet of a key of which this node has just become a holder."""
        origin, epoch = chain.origin, chain.current
        # The wallet is read with this machine's roster, so the machine must have been rebuilt since the link.
        is_built_for = any(holders.id == epoch.id for holders in self._roster.shares)
        if (
            self._me not in epoch.target.holders
            or not is_built_for
            or origin.wallet_id in self._keygen.wallets
        ):
            return
        if has_conflict(origin, self._keygen.plans.values()) or not self._is_copied(origin):
            return
        found, at_ms = received(self._roster_store, origin), turn.now.wall_ms
        assert found is not None  # `_is_copied` has said so
        sealed = self._vault.seal(origin.wallet_id, found.copy.recovery_data, turn.random())
        for entry in (
            WalletRecord(at_ms, found.copy.charter, sealed),
            WalletComplete(at_ms, found.copy.acks),
            WalletCreationTime(at_ms, found.made_ms),
            UsedRecord(at_ms, *found.next_indexes),
        ):
            turn.store(entry, origin.wallet_id)
        before = (epoch.parent or epoch).target.holders
        retired = set(before).intersection(self._retired())
        if self._me in map(self._roster_store.history.current.nodes.last_in_seat, retired):
            turn.store(SeatTaken(at_ms))

    def _retired(self) -> Iterator[bytes]:
        """Yield the nodes that any link has retired. They may have signed on, even if they were called lost later."""
        for edits in (epoch.edits for epoch in self._roster_store.history.epochs.values()):
            yield from (key for key in edits.removed if Exit.in_edits(edits, key) is Exit.RETIRED)

    def _acknowledge(self, chain: ShareChain, turn: Turn) -> None:
        epoch = chain.current
        if self._me in epoch.target.holders and self._wallet_of(chain.origin) is None:
            return  # it confirms a stored copy
        link = chain.links[epoch.id]
        own = self._roster_store.history.signatures.sign(ACKNOWLEDGEMENT, epoch.id, self._identity)
        turn.store(
            LinkRecord(turn.now.wall_ms, replace(link, acknowledgements=(*link.acknowledgements, own)))
        )
