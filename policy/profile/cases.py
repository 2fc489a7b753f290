"""A profile's test cases: example spends written in the file, each with its expected verdict.

`policy.reading.cases` parses them and `policy.trying.golden` runs them. They do not affect any judgement, so
they are not part of the profile's digest.
"""

from __future__ import annotations

from dataclasses import dataclass

from curve import tagged_hash
from policy.profile.values import CoinSet
from policy.verdict import Outcome
from taproot.spend import NODE

SOME_NODE = NODE + b"\x02" + tagged_hash("assent/policy/stranger", b"node")
"""A Lightning node that no profile names."""


@dataclass(frozen=True, slots=True)
class CaseWallet:
    """A test case's t-of-n wallet. `roles` is empty if the nodes' roles are unknown; `me` is this node's role."""

    n: int = 3
    t: int = 2
    roles: tuple[str, ...] = ()
    me: str = ""


@dataclass(frozen=True, slots=True)
class CasePayment:
    """One payment in a profile's test case. `script` is b"" for this wallet; `word` is the recipient as written."""

    script: bytes
    amount_sats: int
    word: str


@dataclass(frozen=True, slots=True)
class CaseClient:
    """The client that requests the spend in a policy test case. `person` is the approver who owns it, with `roles`."""

    name: str = "client"
    person: str = ""
    roles: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class CaseWord:
    """An approval or rejection in a profile's test case, from an approver or (if `name` is "") from the owner.

    `matched` is True if the owner entered the number shown on the requesting device. `unlocked` is True if the
    owner replied without the passphrase, after `assent unlock`.
    """

    name: str = ""
    roles: tuple[str, ...] = ()
    yes: bool = True
    ago_ms: int = 0
    matched: bool = False
    unlocked: bool = False


@dataclass(frozen=True, slots=True)
class CaseSpent:
    """An earlier spend that this node signed, in a test case.

    `grant` is the 1-based index of the case's grant (pre-approval) that covered it, or 0. If `replaced` is
    True, the spend under test replaces this one, with the same coins and payments. `asked` is as in a `Booking`.
    """

    ago_ms: int
    pays: tuple[CasePayment, ...]
    fee_sats: int
    client: str = ""
    grant: int = 0
    replaced: bool = False
    by_channel: bool = False
    asked: bool = False


@dataclass(frozen=True, slots=True)
class CaseChain:
    """A test case's chain state: the balance, the tip, and the depth and age of every coin.

    `fault` is the tag of the demand that the view fails, or "". `is_lower_bound` is None to follow the profile.
    """

    balance_sats: int = 100_000_000
    tip_height: int = 900_000
    tip_age_ms: int = 600_000
    confirmations: int = 6
    coin_age_ms: int = 3_600_000
    fault: str = ""
    is_lower_bound: bool | None = None


@dataclass(frozen=True, slots=True)
class CaseIntent:
    """A payment intent (client's signed payment order) in a policy test. Fields left as None match the spend."""

    device: str
    pays: tuple[CasePayment, ...] | None = None
    max_fee_sats: int | None = None
    expired: bool = False
    spent: bool = False


@dataclass(frozen=True, slots=True)
class CaseGrant:
    """A grant (pre-approval) in a test case. `left_ms` is its remaining validity, negative if it has expired."""

    script: bytes
    sum_sats: int
    payments: int = 1_000
    left_ms: int = 30 * 86_400_000
    must_sign: str = ""


@dataclass(frozen=True, slots=True)
class CaseSwap:
    """The Lightning swap used for each invoice of a test case: the provider's fee and the time until a refund.

    `open` is the number of other open swaps. `twice` is True if other coins were already locked for the same
    invoice.
    """

    fee_sats: int = 0
    timeout_ms: int = 600_000
    expired: bool = False
    open: int = 0
    twice: bool = False


@dataclass(frozen=True, slots=True)
class CaseSeat:
    """One signer in a test case's quorum: its role and its policy digest (zeros if not given)."""

    role: str
    policy_digest: bytes = bytes(32)


@dataclass(frozen=True, slots=True)
class Case:
    """One example from a policy's `tests:` section: a spend, its circumstances, and the verdict expected for it."""

    name: str
    line: int
    expect: Outcome
    tags: tuple[str, ...]
    pays: tuple[CasePayment, ...]
    at_ms: int
    wallet: CaseWallet = CaseWallet()
    client: CaseClient = CaseClient()
    fee_sats: int | None = None
    rate: int | None = None
    inputs: int = 1
    coins: CoinSet | None = None
    change: bool | None = None
    data: bool = False
    locktime: int = 0
    leaf: str = ""
    replaceable: bool = True
    owner: CaseWord | None = None
    people: tuple[CaseWord, ...] = ()
    waited_ms: int | None = None
    spent: tuple[CaseSpent, ...] = ()
    chain: CaseChain | None = None
    listed_ms: int | None = None
    in_doubt: bool = False
    recovered_ms: int | None = None
    frozen: bool = False
    intent: CaseIntent | None = None
    grants: tuple[CaseGrant, ...] = ()
    quorum: tuple[CaseSeat, ...] = ()
    swap: CaseSwap = CaseSwap()
    refund: bool = False
    funds_channel: bool = False
    by_channel: bool = False
    rejected_by: frozenset[str] = frozenset()
