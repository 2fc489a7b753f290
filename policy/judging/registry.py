"""The table of all tags that a reason can cite, with each tag's check, settings and source of facts.

The judge runs the rules in this table, and `docs/reference/policy.md` is generated from it. For each tag, the tests
require one spend that passes and one that is refused with exactly that tag.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from policy.judging import amounts, intending, rules, swapping, tags, velocity
from policy.judging.facts import Facts
from policy.judging.when.condition import CHAIN, LIMITS
from policy.judging.when.conditions import CONDITIONS
from policy.profile import setting as s
from policy.profile.profile import Profile
from policy.profile.setting import Setting

Check = Callable[[Profile, Facts], Iterable[rules.Finding]]


@dataclass(frozen=True, slots=True)
class Tag:
    """A tag, the stable code that identifies a policy rule in a verdict, with the rule's documentation.

    `check` is the rule, or None if the judge assigns the tag while applying deny rules, tiers and replies.
    `keys` are the profile keys that control the rule, and `source` describes where its facts come from.
    """

    name: str
    group: str
    checks: str
    source: str
    settings: tuple[Setting[int], ...] = ()
    keys: tuple[str, ...] = ()
    check: Check | None = None


def _rule(
    name: str, group: str, check: Check, source: str, *settings: Setting[int], keys: tuple[str, ...] = ()
) -> Tag:
    checks = (check.__doc__ or "").strip()
    return Tag(f"policy-{name}", group, checks, source, settings, keys, check)


_SPEND, _WALLET = "the transaction", "the transaction and this node's own derivation of the wallet's scripts"
_BOOK = "this node's record of what it signed, and its policy clock"
_INTENT = "a message signed by a client in the roster, and this node's record of what it signed"

BASELINE = (
    _rule("wallet-known", "baseline", rules.wallet_known, "this node's records"),
    _rule("booking", "baseline", rules.booking, _BOOK),
    _rule("network", "baseline", rules.network, "the transaction, this node's records", keys=("network",)),
    _rule("prevouts", "baseline", rules.prevouts, _SPEND),
    _rule("coins-ours", "baseline", rules.coins_ours, _WALLET),
    _rule("coins-once", "baseline", rules.coins_once, _SPEND),
    _rule("sums", "baseline", rules.sums, _SPEND),
    _rule("sighash", "baseline", rules.sighash, _SPEND),
    _rule("annex", "baseline", rules.annex, _SPEND),
    _rule("version", "baseline", rules.version, _SPEND, s.MAX_VERSION),
    _rule("locktime", "baseline", rules.locktime, "the transaction, the policy clock", s.MAX_LOCKTIME_HEIGHT),
    _rule("sequence", "baseline", rules.sequence, _SPEND),
    _rule("dust", "baseline", rules.dust, _SPEND, s.MIN_OUTPUT),
    _rule("burn", "baseline", rules.burn, _SPEND),
    _rule("inputs", "baseline", rules.inputs, _SPEND, s.MAX_INPUTS),
    _rule("outputs", "baseline", rules.outputs, _SPEND, s.MAX_OUTPUTS),
    _rule("size", "baseline", rules.size, _SPEND, s.MAX_VSIZE),
    _rule("change", "baseline", rules.change, _WALLET),
    _rule("change-gap", "baseline", rules.change_gap, _WALLET),
    _rule("frozen", "baseline", rules.frozen, "this node's records"),
    _rule("receive-only", "baseline", rules.receive_only, "the profile", keys=("receive_only",)),
    _rule("leaf", "baseline", rules.leaf, _WALLET, keys=("leaves",)),
    _rule("coin-frozen", "baseline", rules.coin_frozen, _SPEND, keys=("coins.frozen",)),
)
FEE = (
    _rule("fee-max", "fee", amounts.fee_max, _SPEND, s.FEE_MAX),
    _rule("fee-min", "fee", amounts.fee_min, _SPEND, s.FEE_MIN),
    _rule("fee-rate-max", "fee", amounts.fee_rate_max, _SPEND, s.FEE_MAX_RATE),
    _rule("fee-rate-min", "fee", amounts.fee_rate_min, _SPEND, s.FEE_MIN_RATE),
    _rule("fee-share", "fee", amounts.fee_share, _SPEND, s.FEE_MAX_SHARE),
)
AMOUNT = (
    _rule("amount-sent", "amount", amounts.amount_sent, _WALLET, s.AMOUNT_SENT),
    _rule("amount-total", "amount", amounts.amount_total, _WALLET, s.AMOUNT_TOTAL),
    _rule("amount-output", "amount", amounts.amount_output, _WALLET, s.AMOUNT_OUTPUT),
    _rule("amount-share", "amount", amounts.amount_share, CHAIN, s.AMOUNT_SHARE),
    _rule("amount-keep", "amount", amounts.amount_keep, CHAIN, s.AMOUNT_KEEP),
)


def _window(name: str, check: Check, key: str) -> Tag:
    return _rule(name, "velocity", check, _BOOK, keys=(f"limits.velocity[].{key}", "evil_nodes"))


VELOCITY = (
    _window("velocity-sum", velocity.velocity_sum, "sum"),
    _window("velocity-count", velocity.velocity_count, "count"),
    _window("velocity-fees", velocity.velocity_fees, "fees"),
    _window("velocity-recipients", velocity.velocity_recipients, "recipients"),
    _rule("blocks-between", "velocity", velocity.blocks_between, CHAIN, s.MIN_BLOCKS),
)
INTENTS = tuple(
    _rule(name, "intents", check, _INTENT, keys=("intents",)) for name, check in intending.CHECKS.items()
)
_PROOF = "the invoice, and this node's own derivation of the swap output"
_HEIGHT = "this node's chain backend or oracles, or else its clock and a checkpoint"
_LOCKED = "this node's record of the swaps that were signed"

SWAPS = (
    _rule("swap", "swaps", swapping.swap_allowed, "the profile", keys=("limits.swaps",)),
    *(_rule(name, "swaps", check, _PROOF) for name, check in swapping.PROOFS.items()),
    _rule("invoice-amount", "swaps", swapping.invoice_amount, _PROOF),
    _rule("invoice-expired", "swaps", swapping.invoice_expired, "the invoice, the policy clock"),
    _rule("invoice-twice", "swaps", swapping.invoice_twice, _LOCKED),
    _rule("swap-timeout", "swaps", swapping.swap_timeout, _HEIGHT, keys=("limits.swaps.timeout",)),
    _rule(
        "swap-fee", "swaps", swapping.swap_fee, _PROOF, keys=("limits.swaps.fee", "limits.swaps.fee_share")
    ),
    _rule("swap-open", "swaps", swapping.swap_open, _LOCKED, keys=("limits.swaps.open",)),
)

RULES: tuple[Tag, ...] = (*BASELINE, *FEE, *AMOUNT, *VELOCITY, *INTENTS, *SWAPS)
"""The rules that run on every spend, in the order of their reasons."""

_OWNER_REPLY = "the owner's approval of this PSBT, or rejection of this spend id"
_PEOPLE = "the approvers' signed replies to this spend"
_GRANTS = "the grants that this node's owner signed, and this node's record of what it signed"
_QUORUM = "the signed verdicts of the quorum"

DECISIONS = (
    Tag(
        tags.DENY, "deny", "Refuse if any deny rule matches. Their order does not matter, and nothing overrides them.",
        "whatever its conditions need", keys=("deny[].when", "deny[].unless"),
    ),
    Tag(
        tags.NO_TIER, "tiers", "Refuse everything if the profile has no tiers.", "the profile",
        keys=("tiers",),
    ),
    Tag(
        tags.UNLESS, "tiers", "Require a matching tier whose `unless` does not exclude the spend.",
        "whatever its conditions need",
        keys=("tiers[].unless",),
    ),
    Tag(
        tags.TIER, "tiers", "Approve or refuse, as the first matching tier says.", "the profile",
        keys=("tiers[].then",),
    ),
    Tag(
        tags.FREEZE, "tiers", "Refuse and freeze the wallet if the first matching tier says `freeze`.",
        "the profile", keys=("tiers[].then",),
    ),
    Tag(
        tags.ASK, "people",
        "Require the owner's approval of this spend, no older than `within`, if the tier asks for it.",
        _OWNER_REPLY, keys=("tiers[].then.ask.owner", "tiers[].then.ask.within"),
    ),
    Tag(
        tags.ASK_NUMBER, "people",
        "Require the number shown on the requesting device with the owner's approval, if the tier has `match`.",
        _OWNER_REPLY, keys=("tiers[].then.ask.match",),
    ),
    Tag(
        tags.ASK_PEOPLE, "people",
        "Require the tier's number of approvals from each role. The requester never counts. "
        "An approver who rejected a payment to the same payee in the last 7 days must approve too.",
        _PEOPLE, keys=("tiers[].then.ask.people", "tiers[].then.ask.within"),
    ),
    Tag(
        tags.ASK_DISTINCT, "people", "Require the tier's number of different approvers.",
        _PEOPLE, keys=("tiers[].then.ask.distinct",),
    ),
    Tag(
        tags.OWNER_NO, "people", "Refuse a spend that the owner rejected, even if the tier asks nobody.", _OWNER_REPLY,
    ),
    Tag(
        tags.PERSON_NO, "people", "Refuse a spend rejected by an approver whom the tier asks.", _PEOPLE,
        keys=("tiers[].then.ask.people",),
    ),
    Tag(
        tags.WAIT, "wait", "Require that the tier's delay is over.",
        "this node's record of when the delay began, and its policy clock", keys=("tiers[].then.wait.delay",),
    ),
    Tag(
        tags.WAIT_EXPIRED, "wait", "Refuse a delayed spend that has expired.",
        "this node's record of when the delay began, and its policy clock",
        keys=("tiers[].then.wait.expires",),
    ),
    Tag(
        tags.WAIT_CANCELLED, "wait", "Refuse a delayed spend that an approver has cancelled.", _PEOPLE,
        keys=("tiers[].then.wait.cancel",),
    ),
    Tag(
        tags.GRANT, "grants", "Require a grant for the recipient, if the tier says `grant`.", _GRANTS,
        keys=("tiers[].then.grant",),
    ),
    Tag(tags.GRANT_SUM, "grants", "Require that enough of the grant is left.", _GRANTS, keys=("tiers[].then.grant",)),
    Tag(
        tags.GRANT_COUNT, "grants", "Require that the grant has a payment left.", _GRANTS,
        keys=("tiers[].then.grant",),
    ),
    Tag(tags.GRANT_EXPIRED, "grants", "Require that the grant has not expired.", _GRANTS, keys=("tiers[].then.grant",)),
    Tag(
        tags.QUORUM_NODES, "quorum", "Require the tier's minimum number of signing nodes.", _QUORUM,
        keys=("tiers[].quorum.nodes",),
    ),
    Tag(
        tags.QUORUM_ROLES, "quorum", "Require a signer of each role that the tier lists.", _QUORUM,
        keys=("tiers[].quorum.roles",),
    ),
    Tag(
        tags.QUORUM_NEVER, "quorum", "Refuse a quorum made up only of roles from one `never_only` set.",
        _QUORUM, keys=("tiers[].quorum.never_only",),
    ),
    Tag(
        tags.QUORUM_POLICY, "quorum", "Require that each listed role approved under one of its listed policies.",
        _QUORUM, keys=("tiers[].quorum.policies",),
    ),
    Tag(
        tags.QUORUM_REJECTED, "rejections", "Refuse a request that a node which the tier waits for has refused.",
        "that node's signed verdict", keys=("tiers[].quorum.or_after",),
    ),
)  # fmt: skip

VIEWS = tuple(
    Tag(
        name,
        "view of the chain",
        f"Wait, if the spend depends on the chain, {until}.",
        source,
        keys=("chain",),
    )
    for name, until, source in (
        (tags.CHAIN_QUORUM, "until `need` oracles agree", "the oracles' signatures"),
        (
            tags.CHAIN_FRESH,
            "until their word and the newest block are recent",
            "the oracles, the policy clock",
        ),
        (
            tags.CHAIN_BEHIND,
            "while other nodes have been 3 blocks ahead for 10 minutes",
            "the nodes' heartbeats",
        ),
        (
            tags.CHAIN_SLOW,
            "while fewer than 6 mainnet blocks came in 4 hours",
            "block times, the policy clock",
        ),
    )
)


def _condition_tags() -> tuple[Tag, ...]:
    return tuple(
        Tag(
            condition.tag,
            "conditions",
            f"Require a matching tier{' whose limit holds' if LIMITS in condition.places else ''}: "
            f"{condition.meaning}.",
            condition.source,
            keys=tuple(
                f"tiers[].{place}.{condition.key}" for place in sorted(condition.places, reverse=True)
            ),
        )
        for condition in CONDITIONS.values()
    )


TAGS: tuple[Tag, ...] = (*RULES, *DECISIONS, *VIEWS, *_condition_tags())
"""Every tag (rule code) that a verdict's reason can carry."""
