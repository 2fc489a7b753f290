"""A member's exchange with its fellows about the chain: what each offers, their queries, and its own.

Each chain that a fellow shows gives a separate view. The member closes by force if an HTLC is overdue in any view, and
signs a claim that any view allows. It proposes and reports nothing from a shown view, so a longer false chain gains
only an early exit and higher fee limits.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.features.channels.protocol.fair_shares import fair_share
from cluster.features.channels.protocol.members.chain import (
    MAX_LISTED,
    MAX_SHOWN_COINS,
    BranchesQuery,
    ChainOffer,
    ChainTalk,
    ShownCoin,
    talk,
)
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.chain.outlook import AT_RISK
from cluster.features.channels.signer.chain.shown_chain import ShownChain, ShownHeaders
from cluster.features.channels.signer.judging import Judging
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.step import Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.blocks import ChainQuery, ChainUnavailable, HeadersQuery
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery
from cluster.protocol.messages.types import Concern
from cluster.protocol.oracles.freshness import Lag
from cluster.protocol.oracles.independence import blinding_fault, silencing_fault
from lightning.group import Group
from lightning.sightings import Sight, Trace
from taproot import OutPoint

OFFER_EVERY_MS, OFFER_LIFE_MS = 30_000, 10 * 60_000

_MAX_UNANSWERED = 8

PATIENCE_MS = 10_000
"""How long a member's own view may lack something before it asks. Backends see a block some seconds apart."""

COORDINATOR = ChainOffer(2**32 - 1, has_backend=True)
"""What stands for a coordinator's offer. It states no tip, so it counts as ahead, and it serves only headers."""

Send = Callable[[bytes, object, bytes, Turn], None]
"""Sends a body with a session id to a fellow member or a coordinator."""


@dataclass(frozen=True, slots=True)
class Branches:
    """What to prove to a fellow: each transaction's height by txid, those that it has already, and coins for fees."""

    heights: dict[bytes, int]
    known: frozenset[bytes]
    coins: tuple[ShownCoin, ...]


@dataclass(frozen=True, slots=True)
class Ports:
    """What the process does for a member. `prove` takes a fellow, a session id and a query, and answers later."""

    offer: ChainOffer
    send: Callable[[bytes, ChainTalk, Turn], None]
    prove: Callable[[bytes, bytes, ChainQuery | Branches], None]
    attest: Callable[[AttestationsQuery, Now], AttestationsAnswer | None]
    open_headers: Callable[[], ShownHeaders | None]
    routers: Collection[bytes]


class SharedChain:
    """`follower` takes the answers for block proofs, and is set while the member watches by oracles."""

    def __init__(self, membership: Membership, claiming: Claiming, judging: Judging, ports: Ports) -> None:
        self._membership, self._claiming, self._judging, self._ports = membership, claiming, judging, ports
        self.follower: Callable[[bytes, bytes, object, Turn], None] | None = None
        self.offers: dict[bytes, ChainOffer] = {}
        """The last offer of each fellow. It is only a claim."""
        self._heard_ms: dict[bytes, int] = {}
        self._offered_tip = self._offer_at_ms = 0
        self._owed: set[bytes] = set()
        self._told: tuple[Concern, ...] = ()
        self._unanswered = Counter[bytes]()
        self._views, self._lag = ShownViews(membership.group, claiming, self.send, ports.open_headers), Lag()

    @property
    def _fellows(self) -> list[bytes]:
        membership = self._membership
        return [key for index, key in enumerate(membership.group.members) if index != membership.index]

    def tick(self, turn: Turn) -> None:
        """Send the offer and the queries that are due, and note whether the member's own view is behind."""
        now_ms, outlook, fellows = turn.now.monotonic_ms, self._claiming.look(), self._fellows
        recent = ((key, at_ms) for key, at_ms in self._heard_ms.items() if now_ms - at_ms < OFFER_LIFE_MS)
        self._heard_ms = {key: at_ms for key, at_ms in recent if key in fellows}
        tip, offers = outlook.sight.tip if outlook else 0, {key: self.offers[key] for key in self._heard_ms}
        self._check_lag(tip, [offer.tip for offer in offers.values()], now_ms)
        if tip != self._offered_tip or now_ms >= self._offer_at_ms:
            self._offered_tip, self._offer_at_ms = tip, now_ms + OFFER_EVERY_MS
            self._owed.update(fellows)
        if self._owed:
            owed, self._owed = self._owed, set()
            for fellow in (key for key in fellows if key in owed):
                self.send(fellow, replace(self._ports.offer, tip=tip), b"", turn)
            self._tell_owner(turn)
        if self.follower is not None and self._claiming.fresh_sight(turn.now) is None:
            offers |= dict.fromkeys(self._ports.routers, COORDINATOR)
        self._views.tick(offers, self._judging.exit_feerate, turn, by_oracles=self.follower is not None)

    def _check_lag(self, tip: int, tips: list[int], now_ms: int) -> None:
        group = self._membership.group
        # Only on mainnet do headers cost enough for one member's to count like the word of f+1.
        proven = [self._views.tip] * (group.f + 1) if group.network == "mainnet" else []
        self._lag.see(tip, tips + proven, group.f, now_ms)
        self._claiming.is_behind = self._lag.fault(now_ms) is not None

    def offer_again(self, fellow: bytes) -> None:
        """Make the offer due for a fellow that may have just started.

        If all got it, that one could use up this member's allowance at the others, by claiming to start again.
        """
        self._owed.add(fellow)

    def close(self) -> None:
        """Forget what others have shown."""
        self._views.close()

    # Sending.

    def send(self, addressee: bytes, body: object, session_id: bytes, turn: Turn) -> None:
        """Send an offer, a query or an answer to a fellow, or a query for headers to a coordinator."""
        if isinstance(body, HeadersQuery) and addressee in self._ports.routers:
            wallet_id = self._membership.wallet_id
            turn.send(Kind.HEADERS_QUERY, addressee, body, wallet_id=wallet_id, session_id=session_id)
        else:
            self._ports.send(addressee, talk(body, session_id), turn)

    def serving_blocks(self) -> list[bytes]:
        """Return the fellows that have lately offered block proofs."""
        return sorted(key for key in self._heard_ms if self.offers[key].serves_blocks)

    def claimed(self) -> dict[bytes, bytes]:
        """Return, by fellow, the oracle key that it claims to hold."""
        return {key: offer.oracle for key, offer in self.offers.items() if offer.oracle}

    def ask_oracles(self, query: AttestationsQuery, turn: Turn) -> None:
        """Send a query to each fellow that claims to be one of its oracles."""
        for fellow in (key for key in self._heard_ms if self.offers[key].oracle in query.keys):
            self._unanswered[fellow] = min(_MAX_UNANSWERED, self._unanswered[fellow] + 1)
            self.send(fellow, query, b"", turn)

    # Receiving.

    def receive(self, fellow: bytes, message: ChainTalk, turn: Turn) -> None:
        """Take a fellow's offer or answer, or have its query answered."""
        body, session_id, ports = message.body, message.session, self._ports
        if isinstance(body, ChainOffer):
            if fellow not in self._heard_ms:  # it may have just started
                self.offer_again(fellow)
            self.offers[fellow], self._heard_ms[fellow] = body, turn.now.monotonic_ms
        elif isinstance(body, AttestationsQuery):
            if (answer := ports.attest(replace(body, asker=fellow), turn.now)) is not None:
                self.send(fellow, answer, session_id, turn)
        elif isinstance(body, ChainQuery | BranchesQuery) and not ports.offer.has_backend:
            self.send(fellow, ChainUnavailable("it has no chain backend"), session_id, turn)
        elif isinstance(body, ChainQuery | BranchesQuery):
            ports.prove(fellow, session_id, self._branches(body) if isinstance(body, BranchesQuery) else body)
        elif (
            self._is_welcome(fellow, body)
            and not self.take_answer(fellow, session_id, body, turn)
            and self.follower
        ):
            self.follower(fellow, session_id, body, turn)

    def take_answer(self, sender: bytes, session_id: bytes, body: object, turn: Turn) -> bool:
        """Take the answer to a query for unattested headers or branches. Return False if it is none."""
        return self._views.take(sender, session_id, body, turn)

    def _is_welcome(self, fellow: bytes, body: object) -> bool:
        """Return False for attestations that were not asked for, since each costs a signature check."""
        if not isinstance(body, AttestationsAnswer):
            return True
        is_awaited = self._unanswered[fellow] > 0
        self._unanswered[fellow] -= is_awaited
        return is_awaited

    def _branches(self, query: BranchesQuery) -> Branches:
        """List what this member's own claims rest on: the channels that are closing, and the coins for fees."""
        outlook, wallet, held = (
            self._claiming.look(),
            self._judging.gate.on_chain,
            self._claiming.chain_work().held,
        )
        if outlook is None:
            return Branches({}, frozenset(), ())
        closing = [trace for key, trace in outlook.sight.traces.items() if trace.closing or held.get(key)]
        heights, coins, used = {}, [], outlook.fee_coins()
        ranked = sorted(outlook.sight.coins, key=lambda coin: (coin.outpoint not in used, -coin.sats))
        for coin in ranked[:MAX_SHOWN_COINS] if closing else ():
            facts = wallet.coins.get(OutPoint(*coin.outpoint)) if wallet else None
            if facts is not None and facts.height:
                heights[coin.txid] = facts.height
                coins.append(ShownCoin(coin.txid, coin.vout, coin.branch, coin.index))
        mined = [(trace.watch.channel, pair) for trace in closing for pair in _mined(trace)]
        heights.update(pair for _, pair in fair_share(mined, MAX_LISTED - len(heights), lambda each: each[0]))
        return Branches(heights, frozenset(query.known), tuple(coins))

    # For the owner.

    def _tell_owner(self, turn: Turn) -> None:
        before, self._told, wallet = self._told, tuple(self.concerns()), self._membership.wallet
        for concern in (concern for concern in self._told if concern not in before):
            turn.notify(Notice(wallet.wallet_id, wallet.charter.name, str(concern), AT_RISK))

    def concerns(self) -> Iterator[Concern]:
        """Yield each thing that the offers show to be unsafe. A fellow that has made none is not judged."""
        membership, own = self._membership, self._ports.offer
        group, roster, rule = membership.group, membership.roster, self._judging.oracle_rule
        count = own.has_backend + sum(
            key not in self.offers or self.offers[key].has_backend for key in self._fellows
        )
        if count <= group.f:
            yield Concern(
                f"{group.f + 1} members need a chain backend to broadcast, and {count} may have one",
                "run `assent chain use URL --node` on another",
            )
        if rule is not None and self.follower is not None:
            me = group.members[membership.index]
            known = rule, roster, membership.wallet.charter, me, self.claimed(), membership.named_host
            if fault := blinding_fault(*known) or silencing_fault(*known):
                yield fault
        # A node follows a wallet by oracles only once its owner has confirmed the backup.
        if self._claiming.is_behind and (membership.wallet.may_sign or membership.state.channels):
            yield Concern(
                "other members have been 3 or more blocks ahead for 10 minutes",
                "check this node's view of the chain",
            )


def _mined(trace: Trace) -> Iterator[tuple[bytes, int]]:
    if trace.funding is not None:
        yield trace.watch.terms.txid, trace.funding.height
    if trace.closing is not None:
        yield trace.closing.tx.txid(), trace.closing.height
    for taken in (*trace.taken, *(second.taken for second in trace.seconds if second.taken)):
        yield taken.txid, taken.height


# Decides when a member needs what others show of the chain, and keeps one view for each of them.
#
# Headers cost nothing on test networks, so the views are never merged: a false chain must not hide the real one.


@dataclass(slots=True)
class _Source:
    """`made_of` has the inputs from which the member's view of this source was last built."""

    since_ms: int
    chain: ShownChain | None = None
    has_branches: bool = False
    made_of: tuple[object, ...] = ()
    second_scripts: Mapping[bytes, bytes] = field(default_factory=dict)
    tip: int = 0


class ShownViews:
    """`open_headers` returns a new chain on top of the member's own headers, or None if those cannot be read."""

    def __init__(
        self, group: Group, claiming: Claiming, send: Send, open_headers: Callable[[], ShownHeaders | None]
    ) -> None:
        self._group, self._claiming, self._send, self._open_headers = group, claiming, send, open_headers
        self._sources: dict[bytes, _Source] = {}
        self._by_oracles = False

    @property
    def tip(self) -> int:
        """The greatest height that a source has shown by valid headers, or 0."""
        return max((source.tip for source in self._sources.values()), default=0)

    def tick(self, offers: Mapping[bytes, ChainOffer], feerate: int, turn: Turn, *, by_oracles: bool) -> None:
        """Send the queries that are due, and update the member's views. `feerate` is the profile's."""
        if by_oracles != self._by_oracles:  # the member's own headers are now in another store
            self._by_oracles = by_oracles
            self.close()
        claiming, now_ms = self._claiming, turn.now.monotonic_ms
        outlook, watches = claiming.look(), claiming.chain_work().watches
        own = outlook.sight if outlook else Sight(0, 0, {})
        is_partial = outlook is None or not all(outlook.covers(watch.channel) for watch in watches)
        # Whoever serves the proofs can leave out a deposit, and a fellow may pay a fee with it.
        is_partial |= by_oracles and outlook is not None and outlook.needs_coins
        for key in {*offers, *self._sources}:
            offer, known = offers.get(key, ChainOffer()), self._sources.get(key)
            is_ahead = max(offer.tip, known.tip if known else 0) > own.tip
            if not watches or not (is_ahead or is_partial) or not (known or offer.has_backend):
                self._drop(key)
                continue
            source = self._sources.setdefault(key, _Source(now_ms))
            if offer.has_backend and now_ms - source.since_ms >= PATIENCE_MS:
                self._ask(key, source, offer, turn)
            self._show(key, source, own, feerate, is_partial=is_partial)

    def take(self, sender: bytes, session_id: bytes, body: object, turn: Turn) -> bool:
        """Take an answer. Return False if it is not to an open query."""
        source, now = self._sources.get(sender), turn.now
        if source is None or source.chain is None or not session_id or source.chain.awaited != session_id:
            return False
        source.chain.take(body, now.monotonic_ms, now.wall_ms // 1000, has_branches=source.has_branches)
        return True

    def close(self) -> None:
        """Forget all views."""
        for key in list(self._sources):
            self._drop(key)

    def _ask(self, key: bytes, source: _Source, offer: ChainOffer, turn: Turn) -> None:
        if source.chain is None:
            if (headers := self._open_headers()) is None:
                return
            source.chain = ShownChain(self._group, headers)
        source.has_branches = offer is not COORDINATOR
        if (query := source.chain.query(turn.now.monotonic_ms, has_branches=source.has_branches)) is not None:
            source.chain.awaited = turn.random()
            self._send(key, query, source.chain.awaited, turn)

    def _show(self, key: bytes, source: _Source, own: Sight, feerate: int, *, is_partial: bool) -> None:
        chain, watches = source.chain, self._claiming.chain_work().watches
        if chain is None:
            return
        made_of = chain.answers, own.tip, feerate, is_partial, watches, source.second_scripts
        sight = None
        if made_of != source.made_of:
            source.made_of, source.tip = made_of, _usable_tip(chain.headers, own.tip)
            if source.tip > own.tip or (source.tip and is_partial):
                # A frozen backend's rate is old too.
                sight = chain.sight(source.tip, max(feerate, own.feerate), watches, source.second_scripts)
            self._claiming.show(key, sight)
        source.second_scripts = self._claiming.shown_scripts(key)

    def _drop(self, key: bytes) -> None:
        if (source := self._sources.pop(key, None)) is not None and source.chain is not None:
            self._claiming.show(key, None)
            source.chain.headers.close()


def _usable_tip(headers: ShownHeaders, own_tip: int) -> int:
    """Return the height of a source's chain, or 0 if it is behind the member's own or a fork with less work."""
    headers.rebase()
    return headers.height if headers.height >= own_tip and headers.outweighs(own_tip) else 0
