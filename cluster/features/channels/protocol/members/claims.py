"""Leads the signing of the claims that members report, without a view of the chain and without trusting any of them.

Each signer builds a claim itself and says what it built. Any t signers include an honest one, so a transaction on
which they all agree is right.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from typing import NamedTuple

from cluster.features.channels.protocol.members.orders import Order, Publish, Reply
from cluster.features.channels.protocol.members.signing_orders import (
    AskClaimNonces,
    ClaimParts,
    Nonces,
    SignClaim,
)
from frost.errors import InvalidContributionError
from frost.keys import ThresholdKey
from lightning.claims import ClaimTx
from lightning.signing import check_nonces, combine_signatures
from lightning.views import Claim, ClaimKind

REPLY_WAIT_MS, LONGEST_WAIT_MS = 3_000, 30_000
"""How long signers may take for a round. The wait doubles whenever all sets of signers have failed."""

RETRY_MS = 1_000
"""The pause after a failed attempt, before the same member's claim is tried again."""

REPEAT_MS = 5_000
"""The pause after a claim is published, in which its member can report that it has it."""

REPORT_LIFE_MS = 30_000
"""How long a member counts as awake after its report."""

MAX_ATTEMPTS = 4
"""The most attempts at a time for the claims of one member, so that a liar's claims cost little."""

ATTEMPT_MS, ATTEMPTS_AT_ONCE = 500, 64
"""How fast attempts begin for the claims of one member: in the long run, and after a pause.

Signers limit a leader's orders. Without this, invented claims that fail at once would use up that allowance.
"""

_Output = tuple[bytes, ClaimKind, int | None]


def output_of(claim: Claim) -> _Output:
    """Return what identifies the output that a claim spends, whatever its fee."""
    return claim.channel, claim.kind, claim.vout


class Batch(NamedTuple):
    """Orders to send to one member, in a message with this session id."""

    member: int
    session_id: bytes
    orders: tuple[Order, ...]


@dataclass(slots=True)
class _Wish:
    """One member's claim, and how the attempts to get it signed have gone."""

    claim: Claim
    not_before_ms: int = 0
    tries: Counter[tuple[int, ...]] = field(default_factory=Counter)
    failures: Counter[int] = field(default_factory=Counter)


@dataclass(slots=True)
class _Attempt:
    """One set of signers at work on one claim. `nonces` is set in the second round."""

    member: int
    wish: _Wish
    claim: Claim
    signers: tuple[int, ...]
    wait_ms: int
    session_id: bytes = b""
    until_ms: int = 0
    replies: dict[int, Reply] = field(default_factory=dict)
    nonces: tuple[tuple[bytes, ...], ...] = ()


class ClaimLeader:
    """A leader's part in the claims of one wallet. It stores nothing, since members repeat their reports.

    Give it reports and replies, then call `tick` and send what that returns. All times are monotonic.
    """

    def __init__(self, key: ThresholdKey) -> None:
        self._key = key
        self._wishes: dict[int, dict[_Output, _Wish]] = {}
        self._heard_ms: dict[int, int] = {}
        self._attempts: dict[_Output, _Attempt] = {}
        self._last_served: dict[_Output, int] = {}
        self._paid_until_ms: dict[int, int] = {}
        self._faulty: set[int] = set()
        """The members that were silent or sent something invalid since they last signed. No liar can add another."""

    def report(self, member: int, claims: Iterable[Claim], now_ms: int) -> None:
        """Take the claims of a member's report in place of its earlier ones. Call it for empty reports too."""
        before, wishes = self._wishes.get(member, {}), {}
        for claim in claims:
            output = output_of(claim)
            wishes[output] = before.get(output) or _Wish(claim)
            wishes[output].claim = claim
        # The claims keep their turns, or the first ones could take all of the member's attempts.
        waiting = {output: wishes[output] for output in before if output in wishes}
        fresh = {output: wish for output, wish in wishes.items() if output not in before}
        self._wishes[member], self._heard_ms[member] = fresh | waiting, now_ms

    def receive(self, member: int, session_id: bytes, replies: Sequence[Reply]) -> bool:
        """Take a member's replies. Return False if no attempt awaits this session."""
        for attempt in self._attempts.values():
            if attempt.session_id == session_id:
                if member in attempt.signers and replies:
                    attempt.replies.setdefault(member, replies[0])
                return True
        return False

    def tick(self, now_ms: int, random: Callable[[], bytes]) -> list[Batch]:
        """Advance all attempts, and return the orders to send. `random` returns a fresh session id."""
        self._forget(now_ms)
        batches = []
        for attempt in list(self._attempts.values()):
            batches += self._advance(attempt, now_ms, random)
        while len(self._heard_ms) >= self._key.t and (found := self._next(now_ms)):
            batches += self._begin(*found, now_ms, random)
        return batches

    def due_ms(self, now_ms: int) -> int | None:
        """Return when `tick` is next needed if nothing arrives, or None."""
        pauses = (self._start_ms(i, wish) for i, wishes in self._wishes.items() for wish in wishes.values())
        waits = (attempt.until_ms for attempt in self._attempts.values())
        return min((*waits, *(at_ms for at_ms in pauses if at_ms > now_ms)), default=None)

    def _start_ms(self, member: int, wish: _Wish) -> int:
        """Return when the next attempt for a member's claim may begin."""
        saved_ms = (ATTEMPTS_AT_ONCE - 1) * ATTEMPT_MS
        return max(wish.not_before_ms, self._paid_until_ms.get(member, 0) - saved_ms)

    def _forget(self, now_ms: int) -> None:
        for member, heard_ms in list(self._heard_ms.items()):
            if now_ms - heard_ms > REPORT_LIFE_MS:
                del self._heard_ms[member], self._wishes[member]
        wanted = {output for wishes in self._wishes.values() for output in wishes}
        self._last_served = {key: member for key, member in self._last_served.items() if key in wanted}

    def _next(self, now_ms: int) -> tuple[int, _Output] | None:
        """Return a member and its longest waiting claim. Members take turns at an output, which has one nonce."""
        if not any(self._wishes.values()):
            return None
        busy = Counter(attempt.member for attempt in self._attempts.values())
        ready = {
            member: dict.fromkeys(
                key for key, wish in wishes.items() if self._start_ms(member, wish) <= now_ms
            )
            for member, wishes in self._wishes.items()
            if busy[member] < MAX_ATTEMPTS
        }
        for member, outputs in ready.items():
            for output in (output for output in outputs if output not in self._attempts):
                last = self._last_served.get(output, -1)
                if member == min((i <= last, i) for i in ready if output in ready[i])[1]:
                    return member, output
        return None

    def _begin(self, member: int, output: _Output, now_ms: int, random: Callable[[], bytes]) -> list[Batch]:
        self._last_served[output] = member
        self._paid_until_ms[member] = max(self._paid_until_ms.get(member, 0), now_ms) + ATTEMPT_MS
        # Moving the wish to the end gives the member's other claims their turn.
        wish = self._wishes[member][output] = self._wishes[member].pop(output)
        signers = self._choose(output, wish)
        wait_ms = min(REPLY_WAIT_MS << min(wish.tries[signers], 4), LONGEST_WAIT_MS)
        wish.tries[signers] += 1
        attempt = self._attempts[output] = _Attempt(member, wish, wish.claim, signers, wait_ms)
        return self._ask(attempt, AskClaimNonces(attempt.claim, signers), now_ms, random)

    def _choose(self, output: _Output, wish: _Wish) -> tuple[int, ...]:
        """Return signers that are awake. Every set gets its turn, those first that failed least and see the duty."""

        def rank(signers: tuple[int, ...]) -> tuple[int, ...]:
            unaware = sum(output not in self._wishes[member] for member in signers)
            failures = sum(wish.failures[member] for member in signers)
            return wish.tries[signers], len(self._faulty.intersection(signers)), failures, unaware

        return min(combinations(sorted(self._heard_ms), self._key.t), key=rank)

    def _ask(self, attempt: _Attempt, order: Order, now_ms: int, random: Callable[[], bytes]) -> list[Batch]:
        attempt.session_id, attempt.until_ms, attempt.replies = random(), now_ms + attempt.wait_ms, {}
        return [Batch(member, attempt.session_id, (order,)) for member in attempt.signers]

    def _advance(self, attempt: _Attempt, now_ms: int, random: Callable[[], bytes]) -> list[Batch]:
        expected = ClaimParts if attempt.nonces else Nonces
        silent = [member for member in attempt.signers if member not in attempt.replies]
        wrong = [member for member, reply in attempt.replies.items() if not isinstance(reply, expected)]
        if wrong or (silent and now_ms >= attempt.until_ms):
            self._faulty.update(() if wrong else silent)
            return self._fail(attempt, wrong or silent, now_ms)
        if silent:
            return []
        replies = [attempt.replies[member] for member in attempt.signers]
        try:
            if not attempt.nonces:
                attempt.nonces = tuple(reply.nonces for reply in replies if isinstance(reply, Nonces))
                check_nonces(attempt.signers, attempt.nonces, attempt.claim.inputs)
                return self._ask(attempt, SignClaim(attempt.claim, attempt.nonces), now_ms, random)
            raw = self._combine(attempt, [reply for reply in replies if isinstance(reply, ClaimParts)])
        except InvalidContributionError as fault:
            self._faulty.update(fault.culprits)
            return self._fail(attempt, fault.culprits, now_ms)
        except ValueError:
            return self._fail(attempt, attempt.signers, now_ms)
        self._succeed(attempt, now_ms)
        order, session_id = Publish(attempt.claim.channel, raw), random()
        return [Batch(member, session_id, (order,)) for member in range(self._key.n)]

    def _combine(self, attempt: _Attempt, parts: Sequence[ClaimParts]) -> bytes:
        if len({part.built for part in parts}) != 1:
            raise ValueError("the signers built different transactions")
        built, psigs = ClaimTx.read(parts[0].built), [part.psigs for part in parts]
        signatures = combine_signatures(self._key, attempt.signers, built.tasks(), attempt.nonces, psigs)
        return built.signed(signatures).to_bytes()

    def _fail(self, attempt: _Attempt, culprits: Iterable[int], now_ms: int) -> list[Batch]:
        del self._attempts[output_of(attempt.claim)]
        attempt.wish.failures.update(culprits)
        attempt.wish.not_before_ms = now_ms + RETRY_MS
        return []

    def _succeed(self, attempt: _Attempt, now_ms: int) -> None:
        output = output_of(attempt.claim)
        del self._attempts[output]
        attempt.wish.tries[attempt.signers] -= 1
        self._faulty.difference_update(attempt.signers)
        for wishes in self._wishes.values():
            # A member with a higher bid need not wait, or a liar's cheap claims could hold it back for ever.
            if output in wishes and (wishes[output] is attempt.wish or wishes[output].claim == attempt.claim):
                wishes[output].not_before_ms = now_ms + REPEAT_MS
