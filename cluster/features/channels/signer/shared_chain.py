"""A member's exchange with its fellows about the chain: what each offers, their queries, and its own."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.features.channels.protocol.chain import (
    MAX_LISTED,
    MAX_SHOWN_COINS,
    BranchesQuery,
    ChainOffer,
    ChainTalk,
    ShownCoin,
    talk,
)
from cluster.features.channels.protocol.fair_shares import fair_share
from cluster.features.channels.signer.claiming import Claiming
from cluster.features.channels.signer.judging import Judging
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.outlook import AT_RISK
from cluster.features.channels.signer.shown_chain import ShownHeaders
from cluster.features.channels.signer.shown_views import COORDINATOR, ShownViews
from cluster.protocol.machine.step import Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.blocks import ChainQuery, ChainUnavailable, HeadersQuery
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery
from cluster.protocol.messages.types import Concern
from cluster.protocol.oracles.freshness import Lag
from cluster.protocol.oracles.independence import blinding_fault, silencing_fault
from lightning.sightings import Trace
from taproot import OutPoint

OFFER_EVERY_MS, OFFER_LIFE_MS = 30_000, 10 * 60_000

_MAX_UNANSWERED = 8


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
