"""A node's handler for drills (test signatures): it checks the client's copy of the wallet, then signs a
challenge.

As for a payment, nonces come from the vault, stay in memory, are used once and expire after a minute. A partial
signature is stored before it is sent, and a repeated session gets the same bytes. A drill spends nothing, so no
budget applies, but the policy limits drills per day. Each coordinator gets its own nonces, so that it cannot
use up another's.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import pairwise

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.spending.drills import (
    MAX_ROUNDS,
    DrillFinal,
    DrillNonces,
    DrillOrder,
    DrillPropose,
    DrillPsigs,
    DrillRequest,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.drills import DrillPassed, DrillSigned
from cluster.protocol.requests.approvals import NONCE_LIFE_MS
from cluster.protocol.requests.drills import (
    DRILL_LIFE_MS,
    Entry,
    challenge,
    copy_digest,
    proves,
    quorums_of,
    read_request,
    round_id,
    signers_of,
)
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.vault import NoncesGone, Vault
from cluster.signer.peers.heads import HeadHandler
from curve import tagged_hash
from policy.profile.profile import DEFAULT_DRILLS

DAY_MS = 86_400_000

MAX_LIVE = 8
"""The most drills kept in memory. The oldest is dropped first."""


@dataclass(slots=True)
class _Drill:
    """A drill (test signature) in progress.

    `batches` maps (coordinator, round) to the unused nonces and their expiry. `signed` counts signatures per
    coordinator.
    """

    wallet: Wallet
    until_ms: int
    batches: dict[tuple[bytes, int], tuple[tuple[bytes, ...], int]] = field(default_factory=dict)
    signed: Counter[bytes] = field(default_factory=Counter)


def _nonce_key(drill: bytes, coordinator: bytes, number: int) -> bytes:
    """Return the id under which this node keeps its secret nonces for one coordinator's round of a test signing."""
    return tagged_hash("assent/drill/nonces/v1", round_id(drill, number), coordinator)


class DrillHandler:
    """Handles a node's part in drills, the test signatures that prove that its share still works."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        vault: Vault,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        heads: HeadHandler,
    ) -> None:
        self._heads = heads
        self._roster = roster
        self._me = me
        self._vault = vault
        self._judge = judge
        self._wallets = wallets
        self._live: dict[bytes, _Drill] = {}
        self._signed: dict[bytes, DrillSigned] = {}
        self._counted: dict[bytes, dict[bytes, list[int]]] = {}
        self._passed: set[bytes] = set()
        self.passed_ms: dict[bytes, int] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Track the drills (test signatures) that this node signed or passed, from a new or replayed log record."""
        if isinstance(entry, DrillSigned):
            self._counted.setdefault(wallet_id, {}).setdefault(entry.drill_id, []).append(entry.policy_ms)
        elif isinstance(entry, DrillPassed):
            self.passed_ms[wallet_id] = entry.at_ms
            self._passed.add(entry.drill_id)

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a coordinator's message about a drill (test signature). Raises BadMessage if it is invalid."""
        match message.body:
            case DrillPropose() as body:
                self._propose(message, body, turn)
            case DrillOrder() as order:
                self._order(message, order, turn)
            case DrillFinal() as final:
                self._final(message, final, turn)
            case _:
                raise BadMessage("letter-kind", f"a node does not accept {message.header.kind.name} messages")

    def forget_nonces(self) -> None:
        """Wipe all drill nonces, for example because this process's memory may have been cloned."""
        for drill, live in self._live.items():
            self._wipe_nonces(drill, live)

    # One round.

    def _propose(self, message: Message, body: DrillPropose, turn: Turn) -> None:
        inner = open_inner(body.request, Kind.DRILL_REQUEST)
        if self._roster.client(inner.header.sender) is None:
            raise WrongParty(
                "drill-stranger", "the drill is not from an enrolled client", inner.header.sender
            )
        if self._judge.suspensions.fault(inner.header.sender, inner.header.wallet_id):
            return
        request = read_request(inner, self._roster.cluster_id, turn.now.wall_ms)
        if message.header.request_id != inner.header.request_id or body.round >= MAX_ROUNDS:
            raise BadMessage(
                "drill-id", "the drill id does not match the header, or the round is out of range"
            )
        wallet = self._wallets.get(inner.header.wallet_id)
        code = self._refusal_code(wallet, request, message, turn)
        pubnonces: tuple[bytes, ...] = ()
        if not code:
            assert wallet is not None  # a missing wallet gives a refusal code
            pubnonces = self._nonces(wallet, inner, message.header.sender, body.round, turn)
        answer = DrillNonces(body.round, code or "drill-ready", pubnonces)
        self._reply(Kind.DRILL_NONCES, answer, inner.header.wallet_id, message, turn)

    def _refusal_code(
        self, wallet: Wallet | None, request: DrillRequest, message: Message, turn: Turn
    ) -> str:
        """Return the code with which this node declines the drill, or "" if it takes part."""
        if wallet is None or not wallet.may_sign:
            return "request-wallet"
        if request.copy != copy_digest(wallet):
            return "drill-copy"
        held = self._heads.held(wallet.wallet_id)
        if held is not None:
            return held.codes[0]
        if not self._vault.is_open:
            return "drill-locked"
        if quorums_of(wallet.routes[""]) == ():
            return "drill-outsiders"
        return "" if self._may_sign(wallet.wallet_id, message, turn) else "drill-too-many"

    def _may_sign(self, wallet_id: bytes, message: Message, turn: Turn) -> bool:
        """Return True if another drill signature is within the daily, per-drill and per-coordinator limits.

        A coordinator that repeats a round gets new nonces each time, and must not be able to fill the disk.
        """
        drill, coordinator = message.header.request_id, message.header.sender
        counted, live = self._recent_drills(wallet_id, turn), self._live.get(drill)
        if live is not None and live.signed[coordinator] >= MAX_ROUNDS:
            return False
        if drill in counted:
            return len(counted[drill]) < MAX_ROUNDS * len(self._roster.coordinators)
        profile = self._judge.profiles.profile_for(wallet_id)
        return len(counted) < (DEFAULT_DRILLS if profile is None else profile.drills_a_day)

    def _recent_drills(self, wallet_id: bytes, turn: Turn) -> dict[bytes, list[int]]:
        """Map each drill (test signature) of the last 24 hours to the times this node signed it. Drop older drills."""
        since_ms = self._judge.budget_time(turn.now) - DAY_MS
        counted = {drill: at for drill, at in self._counted.get(wallet_id, {}).items() if at[0] > since_ms}
        self._counted[wallet_id] = counted
        return counted

    def _nonces(
        self, wallet: Wallet, inner: Message, coordinator: bytes, number: int, turn: Turn
    ) -> tuple[bytes, ...]:
        """Return this node's unused, unexpired public nonces for a test-signing round, generating them if needed."""
        drill = inner.header.request_id
        live = self._live.setdefault(drill, _Drill(wallet, inner.header.expires_at_ms))
        while len(self._live) > MAX_LIVE:
            oldest = next(iter(self._live))
            self._wipe_nonces(oldest, self._live.pop(oldest))
        batch = live.batches.get((coordinator, number))
        if batch is None or batch[1] <= turn.now.wall_ms:
            task = challenge(wallet, drill, number)
            fixed = (task,) if wallet.routes[""].is_fixed else None
            name = _nonce_key(drill, coordinator, number)
            pubnonces = self._vault.nonces(wallet, "", name, 1, fixed, turn.random())
            batch = live.batches[coordinator, number] = (pubnonces, turn.now.wall_ms + NONCE_LIFE_MS)
        return batch[0]

    def _order(self, message: Message, order: DrillOrder, turn: Turn) -> None:
        drill, live = message.header.request_id, self._live.get(message.header.request_id)
        if live is None:
            raise BadMessage("drill-unknown", "unknown drill")
        wallet = live.wallet
        entries = tuple(self._entry(entry, wallet, drill, order.round) for entry in order.signers)
        self._check_signers(entries, wallet)
        task, signers = challenge(wallet, drill, order.round), signers_of(entries)
        session_id = wallet.session_id(round_id(drill, order.round), signers, (task,))
        record = self._signed.get(session_id)
        if record is None:
            record = self._sign(wallet, message, order.round, entries, session_id, turn)
        psigs = () if record is None else record.psigs
        self._reply(Kind.DRILL_PSIGS, DrillPsigs(order.round, psigs), wallet.wallet_id, message, turn)

    def _entry(self, signed: SignedMessage, wallet: Wallet, drill: bytes, number: int) -> Entry:
        """Verify that a signer's nonce message is for this test-signing round, and return its index and nonce."""
        message = open_inner(signed, Kind.DRILL_NONCES)
        header, body = message.header, message.body
        assert isinstance(body, DrillNonces)
        participant = wallet.charter.participant(header.sender)
        about = (header.cluster_id, header.wallet_id, header.request_id, body.round)
        if participant is None or about != (self._roster.cluster_id, wallet.wallet_id, drill, number):
            raise BadMessage("drill-order", "a nonce is not from a member, or not for this round")
        if len(body.pubnonces) != 1:
            raise BadMessage("drill-order", "a listed signer declined the drill")
        return Entry(participant, body.pubnonces)

    def _check_signers(self, entries: tuple[Entry, ...], wallet: Wallet) -> None:
        ids, route = [entry.participant for entry in entries], wallet.routes[""]
        if any(a >= b for a, b in pairwise(ids)):
            raise BadMessage("drill-order", "the signers are unsorted or contain a duplicate")
        if wallet.charter.participant(self._me) not in ids:
            raise BadMessage("drill-order", "this node is not among the signers")
        if not frozenset(ids) <= route.nodes or not route.admits(frozenset(ids)):
            raise BadMessage("drill-order", "the signers do not form a quorum")

    def _sign(
        self,
        wallet: Wallet,
        message: Message,
        number: int,
        entries: tuple[Entry, ...],
        session_id: bytes,
        turn: Turn,
    ) -> DrillSigned | None:
        """Make and store a partial test signature. Return None if the nonce is gone or signing is not allowed."""
        drill, coordinator = message.header.request_id, message.header.sender
        live, name = self._live[drill], _nonce_key(drill, coordinator, number)
        batch = live.batches.pop((coordinator, number), None)
        if self._heads.held(wallet.wallet_id) is not None:
            self._vault.forget(wallet.wallet_id, name)
            return None
        mine = next(e for e in entries if e.participant == wallet.charter.participant(self._me))
        if (
            batch is None
            or batch[0] != mine.pubnonces
            or batch[1] < turn.now.wall_ms
            or not self._may_sign(wallet.wallet_id, message, turn)
        ):
            self._vault.forget(wallet.wallet_id, name)
            return None
        task = challenge(wallet, drill, number)
        try:
            psigs = self._vault.sign(wallet, name, signers_of(entries), (task,))
        except NoncesGone:
            return None
        policy_ms = self._judge.budget_time(turn.now)
        record = DrillSigned(turn.now.wall_ms, drill, number, session_id, batch[0], psigs, policy_ms)
        self._signed[session_id] = record
        live.signed[coordinator] += 1
        turn.store(record, wallet.wallet_id)
        return record

    # The result.

    def _final(self, message: Message, final: DrillFinal, turn: Turn) -> None:
        """Verify the finished test signatures that this node took part in, and record a pass if one is valid."""
        live = self._live.get(message.header.request_id)
        if live is None:
            return
        drill, wallet = message.header.request_id, live.wallet
        me = wallet.charter.participant(self._me)
        mine = [done for done in final.rounds if me in done.participants]
        verified = next((done for done in mine if proves(wallet, drill, done)), None)
        if mine and verified is None:
            raise BadMessage("drill-invalid", "the drill's signature is invalid")
        if verified is not None and drill not in self._passed:  # a forgotten drill can be proposed again
            turn.store(DrillPassed(turn.now.wall_ms, drill, verified.participants), wallet.wallet_id)

    def tick(self, turn: Turn) -> None:
        """Wipe expired nonces and forget expired drills."""
        for drill, live in list(self._live.items()):
            if any(until_ms <= turn.now.wall_ms for _, until_ms in live.batches.values()):
                self._wipe_nonces(drill, live)
            if live.until_ms + DRILL_LIFE_MS < turn.now.wall_ms:
                del self._live[drill]
        self._signed = {key: record for key, record in self._signed.items() if record.drill_id in self._live}

    def _wipe_nonces(self, drill: bytes, live: _Drill) -> None:
        for coordinator, number in live.batches:
            self._vault.forget(live.wallet.wallet_id, _nonce_key(drill, coordinator, number))
        live.batches.clear()

    @staticmethod
    def _reply(
        kind: Kind, body: DrillNonces | DrillPsigs, wallet_id: bytes, message: Message, turn: Turn
    ) -> None:
        turn.send(
            kind, message.header.sender, body, wallet_id=wallet_id, request_id=message.header.request_id
        )
