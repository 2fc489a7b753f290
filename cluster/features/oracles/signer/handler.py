"""A node's view of the chain for wallets whose profile names oracles. A view that is not fresh gives no facts."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain as joined
from itertools import islice

from msgspec.structs import replace

from cluster.features.oracles.signer.rounds import Rounds, elapsed_ms
from cluster.features.oracles.signer.stated_facts import recently_signed, stated_facts
from cluster.features.oracles.signer.views import OracleStatus, ProvenView, ViewStatus
from cluster.protocol.machine.step import Notice, Now
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery, CoinsAnswer, CoinsQuery
from cluster.protocol.oracles.freshness import Lag, attested_fault, tip_fault
from cluster.protocol.oracles.statements import Agreed
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.chain_report import ChainReport, facts_for
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.chain import ChainHandler
from cluster.signer.node.requests.tickets import Tickets
from cluster.signer.peers.heartbeats import BeatHandler
from policy.judging import tags
from policy.judging.facts import ChainFacts, ChainUnknown
from policy.judging.velocity import evil_nodes
from policy.profile.oracles import OracleRule
from policy.profile.wording import duration
from taproot import OutPoint

TELL_AFTER_MS = 30 * 60_000
"""How long a view may be unusable before the owner is told."""

_LOOK_EVERY_MS = 1_000

_MAX_QUERIES = 8
"""The most queries sent for one event, so that many open requests do not flood the oracles."""

_TIP_LAG_MS = 4 * 3_600_000
"""How much older than the clock a tip may be. Own spends count as unconfirmed by the tip's time."""

_View = ChainReport | Agreed | ChainUnknown


@dataclass(slots=True)
class _Watched:
    """The state for one wallet. `rounds` are by request id, and NO_ID's are about the balance alone."""

    rule: OracleRule
    rounds: dict[bytes, Rounds] = field(default_factory=dict)
    proven: ProvenView | None = None
    unproven: set[OutPoint] = field(default_factory=set)
    lag: Lag = field(default_factory=Lag)
    began: Now | None = None
    failing_since: Now | None = None
    told: str = ""


class OracleHandler:
    """Asks oracles for statements, takes the views that filters prove, and gives the policy its facts."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        tickets: Tickets,
        beats: BeatHandler,
        chain: ChainHandler,
        routers: Collection[bytes],
    ) -> None:
        """`routers` holds the coordinators that are known to carry messages for oracles."""
        self._network, self._me, self._judge, self._wallets = roster.network, me, judge, wallets
        self._tickets, self._beats, self._chain, self._routers = tickets, beats, chain, routers
        self._watched: dict[bytes, _Watched] = {}
        self._answered: dict[bytes, tuple[Callable[[Now], int], int, tuple[bytes, ...]]] = {}
        self._judged_with: dict[bytes, _View] = {}
        self.draft: OracleRule | None = None
        """The oracles of the profile that the owner last wanted to set."""
        self.is_busy = False
        """True while the follower of blocks has work that needs no answer first."""

    # Facts.

    def facts(self, subject: Subject, now: Now) -> ChainFacts | ChainUnknown:
        """Return the facts about a spend from a wallet whose profile names oracles, or why there are none."""
        wallet_id = subject.wallet.wallet_id
        watched = self._watch(wallet_id)
        assert watched is not None  # the judge asks only then
        view, book = self._view(wallet_id, watched, self._topic(subject), now), self._judge.book_of(wallet_id)
        if isinstance(view, ChainUnknown):
            return view
        if isinstance(view, Agreed):
            return stated_facts(view, watched.rule, subject, book)
        facts = facts_for(view, wallet_id, subject.spend, subject.spend_id, book)
        assert facts is not None  # `_view` returns only reports that have the wallet
        is_proven = view is not self._own(wallet_id)
        if is_proven and subject.request_id in self._tickets.whole and self._needs_coins(wallet_id):
            watched.unproven |= {coin.outpoint for coin in subject.spend.inputs} - facts.coins.keys()
        return replace(facts, from_oracles=is_proven, is_lower_bound=is_proven)

    def fresh_report(self, wallet_id: bytes, now: Now) -> ChainReport | None:
        """Return the wallet as blocks show it, or None unless that view is fresh."""
        watched = self._watch(wallet_id)
        view = None if watched is None else self._view(wallet_id, watched, NO_ID, now)
        return view if isinstance(view, ChainReport) else None

    def _topic(self, subject: Subject) -> bytes:
        """Return the id of the statements to judge by. A dry run or draft has none, but the balance may be enough."""
        needs_coins = self._needs_coins(subject.wallet.wallet_id)
        return subject.request_id if needs_coins or subject.request_id in self._tickets.whole else NO_ID

    def _needs_coins(self, wallet_id: bytes) -> bool:
        profile = self._judge.profiles.profile_for(wallet_id)
        return profile is None or not profile.condition_keys.isdisjoint({"confirmations", "coin_age"})

    def _own(self, wallet_id: bytes) -> ChainReport | None:
        news = self._chain.news
        return news if news is not None and not self._chain.fault and wallet_id in news.wallets else None

    def _view(self, wallet_id: bytes, watched: _Watched, request_id: bytes, now: Now) -> _View:
        """Return the fresh view for a request, or the demand that it fails."""
        # The policy clock cannot be set back, and the wall clock is ahead of it after a restart.
        now_ms = max(now.wall_ms, self._judge.reading(now).now_ms)
        view = self._own(wallet_id) or self._of_oracles(watched, request_id, now, now_ms)
        if isinstance(view, ChainUnknown):
            return view
        times = (
            (view.tip_s * 1000, view.sixth_s * 1000)
            if isinstance(view, Agreed)
            else (view.tip_ms, view.sixth_ms)
        )
        return tip_fault(self._network, now_ms, *times) or watched.lag.fault(now.monotonic_ms) or view

    def _of_oracles(self, watched: _Watched, request_id: bytes, now: Now, now_ms: int) -> _View:
        if not watched.rule.by_filters:
            if request_id in watched.rounds and self._routers:
                return watched.rounds[request_id].view(now)
            if not self._routers:
                text = "no coordinator that carries messages for oracles is connected"
                return ChainUnknown(tags.CHAIN_QUORUM, text)
            return ChainUnknown(tags.CHAIN_QUORUM, "the oracles have not been asked yet", is_pending=True)
        proven = watched.proven
        if proven is None or proven.report is None:
            trouble = "" if proven is None else proven.trouble
            return ChainUnknown(tags.CHAIN_QUORUM, trouble or "this node has not checked a block's proof yet")
        fault = attested_fault(watched.rule, proven.attested_ms, now_ms)
        if fault is not None:
            return replace(fault, text=f"{fault.text}; {proven.trouble}") if proven.trouble else fault
        if self._judge.clock_in_doubt:  # with a clock that was set back, old attestations would look recent
            return ChainUnknown(
                tags.CHAIN_FRESH, "an attestation's age is unknown until the clock is confirmed"
            )
        return proven.report

    def _watch(self, wallet_id: bytes) -> _Watched | None:
        """Return a wallet's state. What other oracles said under an earlier profile is dropped."""
        profile = self._judge.profiles.profile_for(wallet_id)
        rule = None if profile is None else profile.oracles
        watched = self._watched.get(wallet_id)
        if rule is None:
            self._watched.pop(wallet_id, None)
            return None
        if watched is None or watched.rule != rule:
            watched = self._watched[wallet_id] = _Watched(rule)
        watched.rule = rule  # its names may have changed
        return watched

    def _all(self) -> Iterator[tuple[bytes, _Watched]]:
        for wallet_id, wallet in self._wallets.items():
            if wallet.may_sign and (watched := self._watch(wallet_id)) is not None:
                yield wallet_id, watched

    # Input.

    def receive(self, message: Message, turn: Turn) -> None:
        """Take a coin statement. One that was not asked for is ignored, since a restart also causes that."""
        header, answer = message.header, message.body
        assert isinstance(answer, CoinsAnswer)
        self.note_backends(answer)
        watched = self._watched.get(header.wallet_id)
        rounds = None if watched is None else watched.rounds.get(header.request_id)
        if rounds is not None and (asked := rounds.receive(answer)) is not None:
            height = answer.statement.tip_height
            self._answered[answer.key] = (lambda now: elapsed_ms(asked, now), height, answer.backends)

    def note_backends(self, answer: CoinsAnswer | AttestationsAnswer) -> None:
        """Keep the tags of an oracle's backends if an active profile or the draft names it."""
        rules = (self.draft, *(watched.rule for watched in self._watched.values()))
        if any(rule is not None and answer.key in rule.keys for rule in rules):
            self._chain.oracle_backends[answer.key] = answer.backends

    def ask_backends(self, draft: OracleRule, turn: Turn) -> None:
        """Ask the oracles of a new profile that have not told their backends yet. Any answer has those."""
        self.draft = draft
        keys = tuple(key for key in draft.keys if key not in self._chain.oracle_backends)
        for coordinator in self._routers if keys else ():
            if draft.by_filters:
                turn.send(Kind.ATTESTATIONS_QUERY, coordinator, AttestationsQuery(self._me, keys, 0, 0))
                continue
            for wallet_id in self._wallets:
                query = CoinsQuery(self._me, keys, turn.random(), ())
                turn.send_about(Topic(wallet_id, NO_ID), Kind.COINS_QUERY, coordinator, query)

    def saw_tip(self, key: bytes, height: int, time_ms: int, backends: tuple[bytes, ...]) -> None:
        """Note an oracle's verified attestation of its tip, for the owner's status."""
        self._answered[key] = (lambda now: max(0, now.wall_ms - time_ms), height, backends)

    def followed(self) -> dict[bytes, OracleRule]:
        """Return the rule of each wallet that is to be followed by filters."""
        return {wallet_id: watched.rule for wallet_id, watched in self._all() if watched.rule.by_filters}

    def take_unproven(self, wallet_id: bytes) -> set[OutPoint]:
        """Return the coins that rules have needed since the last call, and that no proof has shown."""
        if (watched := self._watched.get(wallet_id)) is None:
            return set()
        unproven, watched.unproven = watched.unproven, set()
        return unproven

    def show(self, wallet_id: bytes, view: ProvenView, turn: Turn) -> None:
        """Use a wallet's proven view from now on, and charge spends that others signed to its budgets."""
        watched = self._watch(wallet_id)
        if watched is not None and watched.rule == view.rule:
            watched.proven = view
            if view.report is not None:
                self._chain.count_spends(view.report, turn)

    # Timers.

    def tick(self, turn: Turn) -> set[bytes]:
        """Send due queries and raise alarms. Return the ids of the open requests whose view has changed."""
        requests: dict[bytes, list[Subject]] = {}
        for ticket in self._tickets.live():
            if ticket.subject.proof is None:
                requests.setdefault(ticket.wallet.wallet_id, []).append(ticket.subject)
        views: dict[bytes, _View] = {}
        for wallet_id, watched in self._all():
            subjects = requests.get(wallet_id, [])
            if self._routers and not watched.rule.by_filters:
                self._ask(wallet_id, watched, [] if self._own(wallet_id) else subjects, turn)
            self._check(wallet_id, watched, turn)
            for subject in subjects:
                views[subject.request_id] = self._view(wallet_id, watched, subject.request_id, turn.now)
        before, self._judged_with = self._judged_with, views
        return {request_id for request_id, view in views.items() if view != before.get(request_id)}

    def due(self, now: Now) -> int:
        """Return when `tick` must run next, on the monotonic clock."""
        return now.monotonic_ms + (0 if self.is_busy else _LOOK_EVERY_MS)

    def _ask(self, wallet_id: bytes, watched: _Watched, subjects: Iterable[Subject], turn: Turn) -> None:
        inputs = {NO_ID: (), **{subject.request_id: subject.spend.inputs for subject in subjects}}
        watched.rounds = {
            request_id: watched.rounds.get(request_id) or Rounds(watched.rule, self._network, wallet_id)
            for request_id in inputs
        }
        due = ((key, rounds) for key, rounds in watched.rounds.items() if rounds.is_due(turn.now))
        for request_id, rounds in islice(due, _MAX_QUERIES):
            signed = recently_signed(self._judge.book_of(wallet_id), turn.now.wall_ms - _TIP_LAG_MS)
            coins = joined((coin.outpoint for coin in inputs[request_id]), signed)
            query = rounds.ask(self._me, coins, turn.random(), turn.now)
            for coordinator in self._routers:
                turn.send_about(Topic(wallet_id, request_id), Kind.COINS_QUERY, coordinator, query)

    def _check(self, wallet_id: bytes, watched: _Watched, turn: Turn) -> None:
        """Compare a wallet's tip with the other nodes', and tell the owner once of a view that stays unusable."""
        now, wallet = turn.now, self._wallets[wallet_id]
        watched.began = watched.began or now
        profile, height = self._judge.profiles.profile_for(wallet_id), self._height(wallet_id, watched, now)
        if profile is not None and height is not None:
            evil = evil_nodes(profile, self._judge.wallet_facts(wallet))
            watched.lag.see(height, self._beats.tips(wallet), evil, now.monotonic_ms)
        view = self._fault(wallet_id, watched, now)
        if view is None:
            watched.failing_since, watched.told = None, ""
            return
        watched.failing_since = watched.failing_since or now
        is_overdue = now.monotonic_ms - watched.failing_since.monotonic_ms >= TELL_AFTER_MS
        if is_overdue and not watched.told and not view.is_pending:
            watched.told = view.tag
            text = f"no fresh view of the chain for {duration(TELL_AFTER_MS)}: {view.text}"
            turn.notify(Notice(NO_ID, wallet.charter.name, text[:500], view.tag))

    def _fault(self, wallet_id: bytes, watched: _Watched, now: Now) -> ChainUnknown | None:
        """Return why the wallet's view is not fresh, or that of an open request whose oracles are overdue."""
        if isinstance(view := self._view(wallet_id, watched, NO_ID, now), ChainUnknown):
            return view
        views = (rounds.view(now) for rounds in watched.rounds.values() if not self._own(wallet_id))
        return next((view for view in views if isinstance(view, ChainUnknown) and not view.is_pending), None)

    def _height(self, wallet_id: bytes, watched: _Watched, now: Now) -> int | None:
        report = self._own(wallet_id) or (None if watched.proven is None else watched.proven.report)
        if report is not None:
            return report.height
        agreed = watched.rounds[NO_ID].view(now) if NO_ID in watched.rounds else None
        return agreed.tip_height if isinstance(agreed, Agreed) else None

    # For the owner.

    def alarms(self) -> tuple[str, ...]:
        """Return the tags of the views that have been unusable for `TELL_AFTER_MS`."""
        return tuple(dict.fromkeys(watched.told for _, watched in self._all() if watched.told))

    def status(self, now: Now) -> Iterator[ViewStatus]:
        """Yield the state of each wallet's view, with the age of each oracle's last answer."""
        for wallet_id, watched in self._all():
            since = watched.failing_since
            oracles = []
            for oracle in watched.rule.oracles:
                age, height, backends = self._answered.get(oracle.key, (None, None, ()))
                oracles.append(OracleStatus(oracle, None if age is None else age(now), height, backends))
            yield ViewStatus(
                wallet_id,
                watched.rule,
                self._own(wallet_id) is not None,
                self._height(wallet_id, watched, now),
                self._fault(wallet_id, watched, now),
                0 if since is None else now.monotonic_ms - since.monotonic_ms,
                tuple(oracles),
                now.monotonic_ms - (watched.began or now).monotonic_ms,
            )
