"""Follows one wallet by block proofs in the node's event loop, and keeps what was proven in a file."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from functools import partial

from chain.headers import Headers, Unwritable
from chain.source import ChainFault
from cluster.errors import StateError
from cluster.features.oracles.process.block_sync import BlockSync, Steps, TooDeep, Unattested
from cluster.features.oracles.process.coin_search import CoinSearch
from cluster.features.oracles.signer.claims import Claims
from cluster.features.oracles.signer.handler import OracleHandler
from cluster.features.oracles.signer.proven_coins import ProvenCoins
from cluster.features.oracles.signer.views import ProvenView
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import create_private, read_private, write_private
from cluster.protocol.machine.step import Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.blocks import (
    MAX_ADDRESSES,
    BlockQuery,
    ChainAnswer,
    ChainQuery,
    HeadersQuery,
    ProofsQuery,
)
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.messages.oracles import AttestationsAnswer, AttestationsQuery, Attested
from cluster.protocol.oracles.freshness import attested_fault
from cluster.protocol.records.signer.oracles import ORACLE_CONFLICT, FollowedFrom, OracleConflict
from cluster.signer.node.node import Node
from policy.profile.oracles import OracleRule
from taproot import Network

POLL_MS = 10_000
"""How often the oracles are asked for their tips, and the proven coins are stored."""

ANSWER_MS, ATTESTED_MS = 20_000, 4_000
"""How long to wait for a coordinator's answer, and for the oracles' attestations of older blocks."""

_MAX_ANSWER_MS = 120_000
"""A coordinator whose answer came too late gets twice that time from then on, up to this limit."""

PAUSE_MS, RETRY_MS = 1_000, 3_000
"""The pause after an attempt to reach the oracles' tip, and after one that failed."""

_TURN_MS = 120_000
"""How long one attempt goes on with a coordinator, so that a slow one cannot keep the node from the other."""

_LOOK_BACK_MS = 60_000
"""How often to try whether the oracles attest earlier blocks than the node began with."""

_REPEATED_BLOCKS = 6
"""The spends of this many blocks are reported again, as a backend's are."""

_MAX_FILE_BYTES = 1 << 30

_KINDS = {HeadersQuery: Kind.HEADERS_QUERY, ProofsQuery: Kind.PROOFS_QUERY, BlockQuery: Kind.BLOCK_QUERY}


class Follower:
    """Asks for attestations and proofs, and shows the node what they prove. `tick` does one bounded step."""

    def __init__(
        self, node: Node, oracles: OracleHandler, datadir: DataDir, wallet_id: bytes, rule: OracleRule
    ) -> None:
        self._node, self._oracles, self._wallet_id, self.rule = node, oracles, wallet_id, rule
        self._file, self._headers_file = datadir.proven_files(wallet_id)
        self._claims, self._proven = Claims(rule), self._load()
        self._earlier: ProvenCoins | None = None
        """A second pass over blocks that are behind `_proven`. It is merged into that once it has caught up."""
        self._stopped: ProvenCoins | None = None
        """A pass from an earlier start that too few oracles let go on. Liars must not make its work be repeated."""
        self._search, self._changes = CoinSearch(), 0
        self._starts = deque[int]()
        self._headers: Headers | None = None
        self._sync: BlockSync | None = None
        self._attempt: Steps[None] | None = None
        self._awaited: bytes | range | None = None
        self._answer: ChainAnswer | None = None
        self._sent = deque[tuple[bytes, bytes, int]](maxlen=8)
        """The coordinator, session id and time of the latest queries."""
        self._patience_ms: dict[bytes, int] = {}
        self._source, self._failures = NO_ID, 0
        self._now_ms = self._resume_ms = self._poll_ms = self._look_back_ms = 0
        self._trouble = self._file_trouble = ""
        self._shown: ProvenView | None = None
        self._reported: tuple[object, ...] = ()
        self._stored = self._state()

    def receive(self, message: Message, turn: Turn) -> None:
        """Take a coordinator's message."""
        self.take(message.header.sender, message.header.session_id, message.body, turn)

    def take(self, sender: bytes, session_id: bytes, body: object, turn: Turn) -> None:
        """Take an oracle's attestations, or a source's answer to the open query."""
        if isinstance(body, AttestationsAnswer):
            tip = self._claims.receive(body, sender, turn.now.wall_ms, partial(self._accuse, turn))
            if tip is not None and tip.time_s:
                self._oracles.saw_tip(body.key, tip.height, tip.time_s * 1000, body.backends)
            wanted, sync = self._awaited, self._sync
            if isinstance(wanted, range) and sync is not None and all(map(sync.is_attested, wanted)):
                self._resume_ms = 0
        elif (sender, session_id) == (self._source, self._awaited) and isinstance(body, ChainAnswer):
            self._answer, self._resume_ms = body, 0
        else:
            for source, sent_id, sent_ms in self._sent:
                if (source, sent_id) == (sender, session_id):
                    took_ms = turn.now.monotonic_ms - sent_ms
                    self._patience_ms[sender] = max(ANSWER_MS, min(_MAX_ANSWER_MS, 2 * took_ms))

    def tick(self, turn: Turn) -> bool:
        """Do the work that is due, and return True if more can be done at once."""
        now_ms, sources = turn.now.monotonic_ms, self._sources()
        if sources and now_ms >= self._resume_ms:
            self._step(turn)
        is_busy = bool(sources) and now_ms >= self._resume_ms and self._attempt is not None
        is_poll_due = bool(sources) and now_ms >= self._poll_ms
        if is_poll_due or not is_busy:
            self._show(turn)
        if is_poll_due:
            self._poll_ms = now_ms + POLL_MS
            self._store()
            self._ask_oracles(range(0), turn)
        return is_busy

    def close(self) -> None:
        """Close the header store."""
        if self._headers is not None:
            self._headers.close()
        self._headers = self._sync = self._attempt = None

    def leave(self) -> None:
        """Stop following the wallet for good."""
        self.close()

    # Sources of proofs and attestations.

    def _sources(self) -> list[bytes]:
        return sorted(self._node.routers)

    def _send_query(self, source: bytes, query: ChainQuery, session_id: bytes, turn: Turn) -> None:
        turn.send(_KINDS[type(query)], source, query, wallet_id=self._wallet_id, session_id=session_id)

    def _send_to_oracles(self, query: AttestationsQuery, turn: Turn) -> None:
        for coordinator in self._node.routers:
            turn.send(Kind.ATTESTATIONS_QUERY, coordinator, query)

    # Attempts to reach the oracles' tip, each with one source.

    def _step(self, turn: Turn) -> None:
        answer, self._answer, self._awaited = self._answer, None, None
        self._now_ms = turn.now.monotonic_ms
        try:
            if self._attempt is None:
                if (goal := self._claims.height) is None:
                    return
                sources = self._sources()
                self._source = sources[self._failures % len(sources)]
                self._attempt, answer = self._catch_up(goal, turn.now), None
            self._send(self._attempt.send(answer), turn)
        except StopIteration:
            self._end("", turn)
        except TooDeep as fault:
            self._end(
                f"{fault}; if that is true, stop the node, delete {self._file} and start it again", turn
            )
        except Unwritable as fault:
            self._start_over(str(fault), turn)
        except ChainFault as fault:
            role = self._node.roster.role_of(self._source) or "coordinator"
            self._end(f"{role} {self._node.roster.name_of(self._source)}: {fault}", turn)
        except Exception as error:  # damaged headers fail in many ways, and none may stop the node
            self._start_over(f"{self._headers_file}: {type(error).__name__}: {error}", turn)

    def _start_over(self, trouble: str, turn: Turn) -> None:
        """Delete the headers, and go back to the stored coins, since a step may have been left half done."""
        self.close()
        with suppress(OSError):
            for suffix in ("", "-wal", "-shm"):
                self._headers_file.with_name(self._headers_file.name + suffix).unlink(missing_ok=True)
        self._stopped = None
        self._replace(self._load())
        self._end(f"{trouble}; the headers are fetched again", turn)

    def _send(self, asked: ChainQuery | range | None, turn: Turn) -> None:
        if isinstance(asked, range):
            self._claims.wanted = self._awaited = asked
            self._resume_ms = turn.now.monotonic_ms + ATTESTED_MS
            self._ask_oracles(asked, turn)
        elif asked is not None:
            self._awaited = session_id = turn.random()
            self._sent.append((self._source, session_id, turn.now.monotonic_ms))
            self._resume_ms = turn.now.monotonic_ms + self._patience_ms.get(self._source, ANSWER_MS)
            self._send_query(self._source, asked, session_id, turn)

    def _end(self, trouble: str, turn: Turn) -> None:
        self._attempt, self._trouble = None, trouble
        self._failures += bool(trouble)
        pause_ms = RETRY_MS if trouble else 0 if self._has_more_to_read() else PAUSE_MS
        self._resume_ms = turn.now.monotonic_ms + pause_ms

    def _ask_oracles(self, heights: range, turn: Turn) -> None:
        query = AttestationsQuery(self._node.me, self.rule.keys, heights.start, len(heights))
        self._send_to_oracles(query, turn)

    def _catch_up(self, goal: int, now: Now) -> Steps[None]:
        sync = self._opened()
        wallet = self._node.keygen.wallets[self._wallet_id]
        addresses = sync.addresses_for(wallet.next_indexes)
        yield from sync.fetch_headers(goal, now.wall_ms // 1000)
        if (proven := self._proven) is not None:
            used = (min(MAX_ADDRESSES, count) for count in wallet.next_indexes)
            if any(count > searched for count, searched in zip(used, proven.addresses, strict=True)):
                # Addresses that no block was searched for are in use.
                self._stopped = None
                self._replace(proven := ProvenCoins(proven.start, proven.start - 1, addresses))
            proven.addresses = max(addresses[0], proven.addresses[0]), max(addresses[1], proven.addresses[1])
            yield from sync.reorganise(proven, goal)
        while (proven := self._proven) is None or proven.height < goal:
            self._check_turn(now.monotonic_ms, goal)
            try:
                if proven is None:
                    raise Unattested(goal)
                yield from sync.advance(proven, goal)
            except Unattested:
                # No coin can be followed across blocks that too few oracles have, so begin again after them.
                above = 0 if proven is None else proven.height + 1
                starts = [start for start in self._possible_starts(sync) if above < start <= goal]
                if (start := (yield from sync.first_attested(starts))) is None:
                    raise
                self._keep_stopped(proven, start)
                self._keep_stopped(self._earlier, start)
                self._replace(ProvenCoins(start, start - 1, addresses))
        yield from self._at_goal(sync, proven, now.monotonic_ms)

    def _check_turn(self, began_ms: int, goal: int) -> None:
        if self._now_ms - began_ms > _TURN_MS and len(self._sources()) > 1:
            raise ChainFault(f"it has not brought this node to block {goal} yet")

    def _has_more_to_read(self) -> bool:
        return self._earlier is not None

    def _at_goal(self, sync: BlockSync, proven: ProvenCoins, now_ms: int) -> Steps[None]:
        """Check some more blocks of a second pass, or begin one if it is due."""
        self._search.update(proven, self._oracles.take_unproven(self._wallet_id))
        if self._search.is_needless:
            self._end_pass()
        if (earlier := self._earlier) is None:
            self._earlier = self._second_pass(sync, proven, now_ms)
            return
        try:
            yield from sync.reorganise(earlier, proven.height)
            if earlier.height < proven.height:
                yield from sync.advance(earlier, proven.height)
        except (Unattested, TooDeep) as fault:
            self._keep_stopped(earlier if isinstance(fault, Unattested) else None, proven.start)
            self._end_pass()
            return
        if earlier.height == proven.height:
            proven.merge(earlier)
            self._changes += 1
            self._end_pass()

    def _second_pass(self, sync: BlockSync, proven: ProvenCoins, now_ms: int) -> ProvenCoins | None:
        # The oracles' first heights are not signed, so the node may have been made to begin too late.
        if not self._starts and now_ms >= self._look_back_ms:
            self._look_back_ms = now_ms + _LOOK_BACK_MS
            self._starts.extend(self._possible_starts(sync))
        while self._starts:
            if (earlier := self._starts.popleft()) >= proven.start:
                continue
            if (stopped := self._stopped) is None or stopped.height + 1 < earlier:
                return ProvenCoins(earlier, earlier - 1, proven.addresses)
            self._stopped, stopped.addresses = None, proven.addresses
            return stopped
        if (start := self._search.begin(proven, now_ms)) is None:
            return None
        self._failures += self._search.is_new  # the last coordinator may hide deposits
        return ProvenCoins(start, start - 1, proven.addresses)

    def _keep_stopped(self, stopped: ProvenCoins | None, start: int) -> None:
        """Keep the pass with the earliest start, if it has checked a block below `start`."""
        passes = (one for one in (self._stopped, stopped) if one and one.blocks and one.start < start)
        self._stopped = min(passes, key=lambda one: one.start, default=None)

    def _end_pass(self) -> None:
        if self._earlier is not None:
            self._search.end(self._earlier.height - self._earlier.start + 1, self._now_ms)
        self._earlier = None

    def _replace(self, proven: ProvenCoins | None) -> None:
        self._proven = proven
        self._changes += 1
        self._end_pass()

    def _possible_starts(self, sync: BlockSync) -> list[int]:
        plans = self._node.keygen.plans.values()
        made_ms = next((plan.made_ms for plan in plans if plan.charter.wallet_id == self._wallet_id), 0)
        return self._claims.starts(sync.birth(made_ms // 1000))

    def _opened(self) -> BlockSync:
        if self._sync is None:
            create_private(self._headers_file)
            self._headers = Headers(self._headers_file, Network(self._node.roster.network))
            wallet = self._node.keygen.wallets[self._wallet_id].public
            self._sync = BlockSync(self._headers, self._claims, wallet)
        return self._sync

    # Results.

    def _state(self) -> tuple[object, ...]:
        """Return a value that differs whenever the proven coins do."""
        proven = self._proven
        tip = None if proven is None else proven.blocks.get(proven.height)
        return (
            (None,)
            if proven is None
            else (proven.start, proven.height, proven.addresses, tip and tip.attested, self._changes)
        )

    def _show(self, turn: Turn) -> None:
        proven, chain, wallet_id = self._proven, self._node.chain, self._wallet_id
        tip = None if proven is None else proven.blocks.get(proven.height)
        report, times = None, {}
        if proven is not None and tip is not None:
            times = self._claims.times_ms(proven.height, tip.attested)
            # The wallet's earlier history is not charged to budgets. It ends at a backend's last report, or else at
            # the first fresh tip.
            if wallet_id not in chain.followed_from and (
                chain.counted_to is not None or not attested_fault(self.rule, times, turn.now.wall_ms)
            ):
                since = proven.height if chain.counted_to is None else chain.counted_to
                turn.store(FollowedFrom(turn.now.wall_ms, wallet_id, since), wallet_id)
            since = chain.followed_from.get(wallet_id, proven.height)
            state = (*self._state(), since)
            if self._shown is not None and state == self._reported:
                report = self._shown.report
            self._reported, report = state, report or proven.report(wallet_id, since)
        view = ProvenView(self.rule, report, times, self._why_behind())
        if view != self._shown:
            self._shown = view
            self._oracles.show(wallet_id, view, turn)

    def _why_behind(self) -> str:
        goal, proven = self._claims.height, self._proven
        if not self._sources():
            return "no coordinator that carries messages for oracles is connected"
        if goal is None:
            return f"{len(self._claims.tips)} of the {self.rule.need} needed oracles answered"
        is_behind = proven is not None and proven.height < goal
        progress = f"this node has checked block {proven.height} of {goal}" if proven and is_behind else ""
        return self._trouble or self._file_trouble or progress

    def _accuse(self, turn: Turn, key: bytes, first: Attested, second: Attested) -> None:
        if key not in self._node.chain.conflicts:
            turn.store(OracleConflict(turn.now.wall_ms, key, first, second))
            name = next(oracle.name for oracle in self.rule.oracles if oracle.key == key)
            text = (
                f"the oracle {name} signed two attestations of one block that contradict each other; "
                "see `assent evidence list`, and remove it from the policy"
            )
            wallet = self._node.keygen.wallets[self._wallet_id].charter.name
            turn.notify(Notice(key, wallet, text, ORACLE_CONFLICT))

    # The file.

    def _load(self) -> ProvenCoins | None:
        try:
            data = read_private(self._file, max_bytes=_MAX_FILE_BYTES)
        except StateError:
            return None
        return ProvenCoins.decode(data, self._wallet_id, self.rule)

    def _store(self) -> None:
        if (proven := self._proven) is None:
            return
        if self._state() != self._stored:
            try:
                write_private(self._file, proven.encode(self._wallet_id, self.rule))
                self._stored, self._file_trouble = self._state(), ""
            except StateError as error:
                self._file_trouble = str(error)
        # The node has been shown these spends. They leave the file at a later poll, after its records are committed.
        proven.spends = [pair for pair in proven.spends if pair[0] > proven.height - _REPEATED_BLOCKS]
