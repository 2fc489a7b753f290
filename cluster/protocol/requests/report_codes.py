"""The codes by which a verdict reports on its request. They are no reasons, and name no limit or list.

`waited-60s-of-259200s` is the wait for other nodes (`quorum.or_after`); a device that cannot count the time itself
writes `reported-` for `waited-`. The others are only displayed: `people-1-of-2-treasurer` counts a role's approvals,
`people-1-of-3` those of different people, `needs-person-ann` names an approver who must answer, `needs-owner` the
node's owner, and `delay-until-1767225600` the Unix time at which a delay ends. `repeat-of-5f0c1234` names a signed
request that paid the same, and `refused-…` has the fields of a `PayeeRefused`. In a refusal, `output-3` names an output
whose payee the node refuses at any amount. `suspended-5f0c1234…` has the first four bytes of each suspended node's or
approver's key, `used-up-…` the fields of a `UsedUp`, and `once-approved-…` those of a `Remaining`.
`approval-lasts-86400s` is how long the node counts an approver's approval. `payee-removed-…` has the fields of a
`PayeeRemoved`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from cluster.protocol.requests.precedents import PayeeRefused, PayeeRemoved
from policy.budget.used_up import UsedUp
from policy.judging.tags import ASK_DISTINCT, ASK_PEOPLE
from policy.quorum import RoleWait
from policy.verdict import Judgement, Outcome, Tally

NEEDS_OWNER = "needs-owner"

CATCHING_UP = "catching-up"
"""Says that the time of a wait is over, but that the node may have missed a cancellation."""

AS_RESCUE = "as-rescue"
"""In an approval, says that the node's policy defines the spend as a rescue. A request's note is only a claim."""

MAX_REFUSALS_TOLD = 4
"""The most earlier refusals in one verdict."""

_AGE = re.compile(r"(waited|reported)-([0-9]{1,10})s-of-([0-9]{1,10})s")
_TALLY = re.compile(r"people-([0-9]{1,3})-of-([0-9]{1,3})(?:-(.+))?")
_PERSON = re.compile(r"needs-person-(.+)")
_DELAY = re.compile(r"delay-until-([0-9]{1,10})")
_LASTS = re.compile(r"approval-lasts-([0-9]{1,10})s")
_REPEAT = re.compile(r"repeat-of-([0-9a-f]{8})")
_REFUSED = re.compile(r"refused-([0-9]{1,4})-([0-9]{1,4})-([0-9]{1,10})-([0-9]{1,16})-([0-9a-f]{16})")
_REMOVED = re.compile(r"payee-removed-([0-9]{1,4})-([0-9]{1,4})-([0-9]{1,10})-([0-9a-f]{16})")
_OUTPUT = re.compile(r"output-([0-9]{1,4})")
_SUSPENDED = re.compile(r"suspended-((?:[0-9a-f]{8}){1,6})")
_USED_UP = re.compile(r"used-up-([01])-([0-9]{1,10})-([0-9]{1,10})")
_REMAINING = re.compile(r"once-approved-([0-9]{1,4})-([0-9a-f]{1,4})-([01])-([01])(?:-([0-9]{1,10})s)?")
_KEYS_IN_CODE = 6
_MAX_SUSPENDED_TOLD = 18
_REPORTS = (
    _SUSPENDED,
    _USED_UP,
    _REMAINING,
    _REPEAT,
    _REFUSED,
    _REMOVED,
    _OUTPUT,
    _AGE,
    _TALLY,
    _PERSON,
    _DELAY,
    _LASTS,
    re.compile(f"{NEEDS_OWNER}|{CATCHING_UP}|{AS_RESCUE}"),
)


class Remaining(Struct, frozen=True):
    """Which of a verdict's demands will remain once the owner approves. `roles` has indexes into its roles.

    `wait_left_s` is what will be left of the wait for those roles, if that is more than the verdict reports, or 0.
    """

    need_nodes: int
    roles: frozenset[int]
    asks_people: bool
    has_delay: bool
    wait_left_s: int = 0


def reason_codes(codes: Iterable[str]) -> tuple[str, ...]:
    """Return a verdict's codes without those that only report."""
    return tuple(code for code in codes if not any(report.fullmatch(code) for report in _REPORTS))


def age_code(wait: RoleWait) -> str:
    """Return the verdict code that reports a wait. The age is rounded down."""
    source = "reported" if wait.is_reported else "waited"
    return f"{source}-{wait.age_ms // 1000}s-of-{wait.delay_ms // 1000}s"


def wait_in(codes: Iterable[str]) -> RoleWait | None:
    """Return the wait that a verdict's codes report, without its roles, or None."""
    match = next(_matches(_AGE, codes), None)
    if match is None:
        return None
    return RoleWait((), int(match[3]) * 1000, int(match[2]) * 1000, match[1] == "reported")


def need_codes(judged: Judgement, delay_ends_ms: int | None) -> Iterator[str]:
    """Yield the codes for the approvals and the delay that a judgement lacks. The end is rounded up to a minute."""
    for tally in judged.tallies:
        yield f"people-{tally.have}-of-{tally.need}{tally.role and f'-{tally.role}'}"
    yield from map(person_code, judged.awaited_people)
    if judged.asks_owner and judged.outcome is Outcome.WAIT:  # a verdict that asks says so in its reasons
        yield NEEDS_OWNER
    if any(reason.awaits_catch_up for reason in judged.reasons):
        yield CATCHING_UP
    if delay_ends_ms is not None:
        yield f"delay-until-{-(-delay_ends_ms // 60_000) * 60}"


def tallies_in(codes: Iterable[str]) -> list[Tally]:
    """Return the counts of approvals that a verdict's codes report."""
    return [Tally(match[3] or "", int(match[1]), int(match[2])) for match in _matches(_TALLY, codes)]


def person_code(name: str) -> str:
    """Return the verdict code that demands the approval of one approver."""
    return f"needs-person-{name}"


def people_in(codes: Iterable[str]) -> list[str]:
    """Return the names of the approvers whom a verdict's codes demand by name."""
    return [match[1] for match in _matches(_PERSON, codes)]


def delay_end_in(codes: Iterable[str]) -> int | None:
    """Return the wall time in milliseconds at which the delay that a verdict reports ends, or None."""
    return max((int(match[1]) * 1000 for match in _matches(_DELAY, codes)), default=None)


def lasts_code(within_ms: int) -> str:
    """Return the verdict code that says how long an approver's approval counts."""
    return f"approval-lasts-{within_ms // 1000}s"


def lasts_in(codes: Iterable[str]) -> int | None:
    """Return the shortest time in milliseconds for which these codes say that an approval counts, or None."""
    return min((int(match[1]) * 1000 for match in _matches(_LASTS, codes)), default=None)


def repeat_code(request_id: bytes) -> str:
    """Return the verdict code that says that this node has signed the same payment in another request."""
    return f"repeat-of-{request_id.hex()[:8]}"


def repeat_in(codes: Iterable[str]) -> str:
    """Return the start of the id of the request that a verdict says is repeated, or ""."""
    return next((match[1] for match in _matches(_REPEAT, codes)), "")


def refusal_code(refusal: PayeeRefused) -> str:
    """Return the verdict code that reports an earlier refusal of a payee."""
    return f"refused-{refusal.output}-{refusal.more}-{refusal.at_s}-{refusal.sats}-{refusal.party.hex()}"


def refusals_in(codes: Iterable[str]) -> list[PayeeRefused]:
    """Return the earlier refusals that a verdict's codes report."""
    return [
        PayeeRefused(int(match[1]), int(match[2]), int(match[3]), int(match[4]), bytes.fromhex(match[5]))
        for match in _matches(_REFUSED, codes)
    ]


def removal_code(removal: PayeeRemoved) -> str:
    """Return the verdict code that says that a payee was removed from the policies."""
    return f"payee-removed-{removal.output}-{removal.more}-{removal.at_s}-{removal.party.hex()}"


def removal_in(codes: Iterable[str]) -> PayeeRemoved | None:
    """Return the removal of a payee that a verdict's codes report, or None."""
    match = next(_matches(_REMOVED, codes), None)
    return match and PayeeRemoved(int(match[1]), int(match[2]), int(match[3]), bytes.fromhex(match[4]))


def output_code(index: int) -> str:
    """Return the verdict code that names an output whose payee is refused at any amount."""
    return f"output-{index}"


def outputs_in(codes: Iterable[str]) -> set[int]:
    """Return the indexes of the outputs whose payees a verdict refuses at any amount."""
    return {int(match[1]) for match in _matches(_OUTPUT, codes)}


def suspended_codes(identities: Sequence[bytes]) -> list[str]:
    """Return the verdict codes that name suspended parties."""
    prefixes = [identity[:4].hex() for identity in identities[:_MAX_SUSPENDED_TOLD]]
    starts = range(0, len(prefixes), _KEYS_IN_CODE)
    return [f"suspended-{''.join(prefixes[start : start + _KEYS_IN_CODE])}" for start in starts]


def suspended_in(codes: Iterable[str]) -> tuple[bytes, ...]:
    """Return the start of the identity key of each party that a verdict reports as suspended."""
    joined = b"".join(bytes.fromhex(match[1]) for match in _matches(_SUSPENDED, codes))
    return tuple(joined[start : start + 4] for start in range(0, len(joined), 4))


def used_up_code(used_up: UsedUp) -> str:
    """Return the verdict code that reports a used-up budget. The times are rounded up to a second."""
    until_s, after_date_s = -(-used_up.until_ms // 1000), -(-used_up.after_date_ms // 1000)
    return f"used-up-{int(used_up.is_restored)}-{until_s}-{after_date_s}"


def used_up_in(codes: Iterable[str]) -> UsedUp | None:
    """Return the used-up budget that a verdict reports, or None."""
    match = next(_matches(_USED_UP, codes), None)
    return None if match is None else UsedUp(match[1] == "1", int(match[2]) * 1000, int(match[3]) * 1000)


def remaining_code(remaining: Remaining) -> str:
    """Return the verdict code that says which demands will remain once the owner approves."""
    roles = sum(1 << index for index in remaining.roles)
    flags = f"{int(remaining.asks_people)}-{int(remaining.has_delay)}"
    wait = f"-{remaining.wait_left_s}s" if remaining.wait_left_s else ""
    return f"once-approved-{remaining.need_nodes}-{roles:x}-{flags}{wait}"


def remaining_in(codes: Iterable[str]) -> Remaining | None:
    """Return the demands that a verdict expects to remain once the owner approves, or None if all will."""
    match = next(_matches(_REMAINING, codes), None)
    if match is None:
        return None
    roles = frozenset(index for index in range(16) if int(match[2], 16) >> index & 1)
    return Remaining(int(match[1]), roles, match[3] == "1", match[4] == "1", int(match[5] or 0))


def codes_once_approved(codes: Iterable[str], remaining: Remaining) -> tuple[str, ...]:
    """Return a verdict's codes without those about demands that will not remain."""
    ended = [] if remaining.roles else [_AGE]
    ended += [] if remaining.asks_people else [_TALLY, _PERSON, re.compile(f"{ASK_PEOPLE}|{ASK_DISTINCT}")]
    ended += [] if remaining.has_delay else [_DELAY]
    return tuple(code for code in codes if not any(pattern.fullmatch(code) for pattern in ended))


def _matches(pattern: re.Pattern[str], codes: Iterable[str]) -> Iterator[re.Match[str]]:
    return filter(None, map(pattern.fullmatch, codes))
