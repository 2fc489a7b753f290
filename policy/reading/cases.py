"""Parser for the test cases under `tests:`. It is as strict as the rest of the profile parser."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime

from curve import tagged_hash
from policy.judging.tags import CHAIN_TAGS
from policy.profile.cases import (
    SOME_NODE,
    Case,
    CaseChain,
    CaseClient,
    CaseGrant,
    CaseIntent,
    CasePayment,
    CaseSeat,
    CaseSpent,
    CaseWallet,
    CaseWord,
)
from policy.profile.named_wallets import sample_of
from policy.profile.read_values import (
    Context,
    one_or_more,
    read_coins,
    read_destination,
    read_who,
    read_whos,
)
from policy.profile.tree import (
    Fields,
    Mapping,
    Node,
    ProfileError,
    Scalar,
    kind_of,
    nearest,
    need_flag,
    need_items,
    need_text,
)
from policy.profile.units import COUNT, DURATION, NODES, RATE, SATS, Unit
from policy.profile.values import INVOICES, MEMO, CoinSet
from policy.profile.wording import shown
from policy.reading.swaps import read_case_swap
from policy.verdict import Outcome
from taproot import is_lightning_payee, offer_of

MAX_CASES = 500
MAX_NODES = 127
_OF = re.compile(r"([0-9]{1,3})-of-([0-9]{1,3})")
_STRANGER = re.compile(r"stranger(-[1-9])?")
_MOMENT = re.compile(r"([0-9]{4})-([0-9]{2})-([0-9]{2}) ([0-2][0-9]):([0-5][0-9])")
_OUTCOMES = {outcome.name.lower(): outcome for outcome in Outcome}
_DIGEST = re.compile(r"[0-9a-f]{64}")
_SPENT_FEE_SATS = 300
KEYS = (
    "name", "expect", "tag", "pay", "at", "wallet", "client", "fee", "rate", "inputs", "change", "data", "locktime",
    "replaceable", "owner", "people", "against", "waited", "spent", "chain", "listed", "in_doubt", "recovered",
    "frozen", "intent", "grants", "quorum", "leaf", "swap", "refund", "rejected_by", "channel", "by_channel",
)  # fmt: skip
"""The keys that a test case may have."""


def read_cases(node: Node | None, context: Context, known_tags: frozenset[str]) -> tuple[Case, ...]:
    """Parse `tests:`, which is a list of cases, or a mapping of shared defaults with the list under `cases`."""
    if node is None:
        return ()
    shared = None
    if isinstance(node, Mapping):
        shared = Fields(node, ("wallet", "at", "client", "chain", "cases"))
        node = shared.need("cases", "write the cases as a list")
    items = need_items(node, "write at least one case, or leave `tests` out")
    if len(items) > MAX_CASES:
        raise ProfileError(node.line, node.path, f"{len(items)} cases; the maximum is {MAX_CASES}")
    return tuple(_case(item, shared, context, known_tags) for item in items)


def _case(node: Node, shared: Fields | None, context: Context, known_tags: frozenset[str]) -> Case:
    fields = Fields(node, KEYS)

    def first(key: str) -> Node | None:
        own = fields.get(key)
        return own if own is not None or shared is None else shared.get(key)

    name = need_text(fields.need("name", "name the case"), "name the case")
    inputs, at, wallet, client = fields.get("inputs"), first("at"), first("wallet"), first("client")
    fee, rate = fields.get("fee"), fields.get("rate")
    if fee is not None and rate is not None:
        raise ProfileError(rate.line, rate.path, "write `fee` or `rate`, not both")
    count, coins = _inputs(inputs, context)
    pays = _pays(fields.need("pay", "write the payments, such as `pay: {friends: 50_000sat}`"), context)
    return Case(
        name=shown(name, 80),
        line=node.line,
        expect=_outcome(fields.need("expect", f"write one of {', '.join(_OUTCOMES)}")),
        tags=_tags(fields.get("tag"), known_tags),
        pays=pays,
        at_ms=_time_ms(at, context),
        wallet=CaseWallet() if wallet is None else _wallet(wallet),
        client=CaseClient() if client is None else _client(client),
        fee_sats=_unit(fee, SATS),
        rate=_unit(rate, RATE),
        inputs=count,
        coins=coins,
        change=_maybe(fields.get("change"), need_flag),
        data=_flag(fields, "data"),
        locktime=_unit(fields.get("locktime"), COUNT) or 0,
        leaf=_maybe(fields.get("leaf"), read_who) or "",
        replaceable=_maybe(fields.get("replaceable"), need_flag) is not False,
        owner=_maybe(fields.get("owner"), _owner),
        people=(*_people(fields.get("people"), yes=True), *_people(fields.get("against"), yes=False)),
        waited_ms=_unit(fields.get("waited"), DURATION),
        spent=_each(fields.get("spent"), lambda item: _spent(item, context)),
        chain=_maybe(first("chain"), _chain),
        listed_ms=_unit(fields.get("listed"), DURATION),
        in_doubt=_flag(fields, "in_doubt"),
        recovered_ms=_unit(fields.get("recovered"), DURATION),
        frozen=_flag(fields, "frozen"),
        intent=_maybe(fields.get("intent"), lambda found: _intent(found, context)),
        grants=_each(fields.get("grants"), lambda item: _grant(item, context)),
        quorum=_each(fields.get("quorum"), _signer),
        swap=read_case_swap(fields.get("swap")),
        refund=_flag(fields, "refund"),
        funds_channel=_flag(fields, "channel"),
        by_channel=_by_channel(fields, pays),
        rejected_by=frozenset(_each(fields.get("rejected_by"), read_who)),
    )


# Helpers.


def _by_channel(fields: Fields, pays: tuple[CasePayment, ...]) -> bool:
    node = fields.get("by_channel")
    if node is None or not need_flag(node):
        if any(offer_of(paid.script) for paid in pays):
            raise ProfileError(
                fields.node.line, fields.node.path, "pays an offer, so it needs `by_channel: true`"
            )
        return False
    if len(pays) != 1 or not (is_lightning_payee(pays[0].script) or _STRANGER.fullmatch(pays[0].word)):
        raise ProfileError(
            node.line, node.path, "needs one payment, to `stranger`, a Lightning node or an offer"
        )
    return True


def _maybe[T](node: Node | None, read: Callable[[Node], T]) -> T | None:
    return None if node is None else read(node)


def _each[T](node: Node | None, read: Callable[[Node], T]) -> tuple[T, ...]:
    return () if node is None else tuple(read(item) for item in one_or_more(node, "write at least one"))


def _unit(node: Node | None, unit: Unit[int]) -> int | None:
    return None if node is None else unit.read(node)


def _flag(fields: Fields, key: str) -> bool:
    return _maybe(fields.get(key), need_flag) is True


def _outcome(node: Node) -> Outcome:
    hint = f"write one of {', '.join(_OUTCOMES)}"
    word = need_text(node, hint)
    if word not in _OUTCOMES:
        raise ProfileError(node.line, node.path, f"`{shown(word, 40)}` is not an outcome; {hint}")
    return _OUTCOMES[word]


def _tags(node: Node | None, known: frozenset[str]) -> tuple[str, ...]:
    tags = []
    for item in () if node is None else one_or_more(node, "write at least one tag, or leave it out"):
        tag = need_text(item, "write a tag such as policy-deny")
        if tag not in known:
            near = nearest(tag, known)
            raise ProfileError(
                item.line,
                item.path,
                f"`{shown(tag, 40)}` is not a registered tag"
                + (near if "did you mean" in near else "; docs/reference/policy.md lists them"),
            )
        tags.append(tag)
    return tuple(tags)


def _time_ms(node: Node | None, context: Context) -> int:
    """Return the case's time in ms. The default is noon on a Monday."""
    zone = UTC if context.zone is None else context.zone.tz
    if node is None:
        return int(datetime(2027, 1, 4, 12, tzinfo=zone).timestamp()) * 1000
    hint = "write a time such as `2026-11-24 10:30`, in the profile's time zone"
    text = need_text(node, hint)
    match = _MOMENT.fullmatch(text)
    try:
        if match is None:
            raise ValueError(text)
        parts = [int(part) for part in match.groups()]
        return int(datetime(parts[0], parts[1], parts[2], parts[3], parts[4], tzinfo=zone).timestamp()) * 1000
    except (ValueError, OverflowError):
        raise ProfileError(node.line, node.path, f"`{shown(text, 40)}` is not a valid time; {hint}") from None


# The wallet and the requesting client.


def _wallet(node: Node) -> CaseWallet:
    """Parse `2-of-3` or `{nodes: [home, phone, offline], threshold: 2, me: home}`."""
    hint = "write `2-of-3`, or `{nodes: [home, phone, offline], threshold: 2, me: home}`"
    if isinstance(node, Mapping):
        fields = Fields(node, ("nodes", "threshold", "me"))
        nodes, me = fields.need("nodes", hint), fields.get("me")
        t = NODES.read(fields.need("threshold", hint))
        is_count = isinstance(nodes, Scalar)
        roles = () if is_count else tuple(read_who(item) for item in need_items(nodes, hint))
        wallet = CaseWallet(
            NODES.read(nodes) if is_count else len(roles), t, roles, "" if me is None else read_who(me)
        )
        if me is not None and wallet.me not in roles:
            raise ProfileError(me.line, me.path, f"{wallet.me} is not one of the nodes; add it to `nodes`")
    else:
        text = need_text(node, hint)
        match = _OF.fullmatch(text)
        if match is None:
            raise ProfileError(node.line, node.path, f"`{shown(text, 40)}` is not a wallet; {hint}")
        wallet = CaseWallet(int(match[2]), int(match[1]))
    if not 1 <= wallet.t <= wallet.n <= MAX_NODES:
        raise ProfileError(
            node.line,
            node.path,
            f"{wallet.t} of {wallet.n} nodes is invalid; write 1 <= threshold <= nodes <= {MAX_NODES}",
        )
    return wallet


def _client(node: Node) -> CaseClient:
    """Parse `laptop` or `{name: laptop, person: alice, roles: [treasurer]}`."""
    if not isinstance(node, Mapping):
        return CaseClient(read_who(node))
    fields = Fields(node, ("name", "person", "roles"))
    name, person, roles = fields.get("name"), fields.get("person"), fields.get("roles")
    if roles is not None and person is None:
        raise ProfileError(
            roles.line,
            roles.path,
            "`roles` belong to the approver who owns the client; name that approver with `person:`",
        )
    return CaseClient(
        "client" if name is None else read_who(name),
        "" if person is None else read_who(person),
        () if roles is None else tuple(sorted(read_whos(roles).words)),
    )


# The transaction.


def _pays(node: Node, context: Context) -> tuple[CasePayment, ...]:
    """Parse `{friends: 50_000sat}` or a list of `{to: friends, amount: 50_000sat}`."""
    if isinstance(node, Mapping):
        if not node.entries:
            raise ProfileError(node.line, node.path, "is empty; write `{own: AMOUNT}` for a self-transfer")
        return tuple(
            _payment(Scalar(entry.line, entry.node.path, entry.key), entry.node, context)
            for entry in node.entries
        )
    payments = []
    for item in need_items(node, "write the payments, such as `{friends: 50_000sat}`"):
        fields = Fields(item, ("to", "amount"))
        payments.append(
            _payment(
                fields.need("to", "write the recipient"), fields.need("amount", "write the amount"), context
            )
        )
    return tuple(payments)


def _payment(to: Node, amount: Node, context: Context) -> CasePayment:
    script, word = _recipient(to, context)
    return CasePayment(script, SATS.read(amount), word)


def _recipient(node: Node, context: Context) -> tuple[bytes, str]:
    """Resolve a test case's recipient to (script, label). This wallet is b"", and a list gives its smallest script."""
    word = need_text(node, "write a list's name, `own`, `stranger` or an address")
    listed = context.lists.get(word)
    # A list without payees stands for a stranger, so that a policy still loads once its last payee is removed.
    is_stranger = _STRANGER.fullmatch(word) if listed is None else not (listed.scripts or listed.own)
    if is_stranger:
        return b"\x51\x20" + tagged_hash("assent/policy/stranger", word.encode()), word
    if word == "anyone":
        raise ProfileError(node.line, node.path, "`anyone` is not a specific recipient; write `stranger`")
    destinations = read_destination(node, context)
    scripts = {
        SOME_NODE if script == INVOICES else sample_of(script) for script in destinations.scripts - {MEMO}
    }
    if not scripts and not destinations.own:
        raise ProfileError(
            node.line, node.path, f"`{shown(word, 40)}` contains no address; name another recipient"
        )
    return (min(scripts), shown(word)) if scripts else (b"", shown(word))


def _inputs(node: Node | None, context: Context) -> tuple[int, CoinSet | None]:
    """Parse `inputs`, which is a count or a list of coins. Return the count and the coins, if any are named."""
    if node is None:
        return 1, None
    if isinstance(node, Scalar) and isinstance(node.value, int):
        return COUNT.read(node), None
    coins = read_coins(node, context)
    return len(coins.outpoints) + len(coins.paths), coins


# Approvals and history.


def _owner(node: Node) -> CaseWord:
    """Parse the owner's reply: `true`, `false`, or an approval such as `{ago: 2h, number: true, unlocked: true}`."""
    if not isinstance(node, Mapping):
        return CaseWord(yes=need_flag(node))
    fields = Fields(node, ("ago", "number", "unlocked"))
    return CaseWord(
        ago_ms=_unit(fields.get("ago"), DURATION) or 0,
        matched=_flag(fields, "number"),
        unlocked=_flag(fields, "unlocked"),
    )


def _people(node: Node | None, *, yes: bool) -> tuple[CaseWord, ...]:
    """Parse approvers' replies: a count per role (`{treasurer: 2}`) or a name with roles (`{alice: [auditor]}`)."""
    if node is None:
        return ()
    hint = "write `{ROLE: HOW MANY}`, or `{NAME: [ROLE, ...]}`"
    if not isinstance(node, Mapping) or not node.entries:
        raise ProfileError(node.line, node.path, f"is {kind_of(node)}; {hint}")
    replies: list[CaseWord] = []
    for entry in node.entries:
        name = read_who(Scalar(entry.line, entry.node.path, entry.key))
        if isinstance(entry.node, Scalar) and isinstance(entry.node.value, int):
            many = range(1, min(COUNT.read(entry.node), MAX_NODES) + 1)
            side = "" if yes else "-against"
            replies += [CaseWord(f"{name}{side}-{number}", (name,), yes) for number in many]
        else:
            replies.append(CaseWord(name, tuple(sorted(read_whos(entry.node).words)), yes))
    return tuple(replies)


def _spent(node: Node, context: Context) -> CaseSpent:
    """Parse an earlier spend: `{ago: 2h, amount: 1btc, to: friends}` or `{ago: 1h, fee: 300sat, replaced: true}`."""
    fields = Fields(
        node, ("ago", "amount", "to", "fee", "client", "grant", "replaced", "by_channel", "asked")
    )
    to, amount, fee, client = (fields.get(key) for key in ("to", "amount", "fee", "client"))
    replaced = _flag(fields, "replaced")
    if replaced and (to is not None or amount is not None):
        raise ProfileError(
            node.line,
            node.path,
            "with `replaced: true`, the payments are those of the spend under test; remove `to` and `amount`",
        )
    if amount is None and not replaced:
        raise ProfileError(node.line, node.path, "has no amount; write `amount:`")
    pays: tuple[CasePayment, ...] = ()
    if amount is not None:
        pays = (_payment(to or Scalar(node.line, node.path, "stranger"), amount, context),)
    return CaseSpent(
        DURATION.read(fields.need("ago", "write how long ago it was signed, such as `ago: 2h`")),
        pays,
        _SPENT_FEE_SATS if fee is None else SATS.read(fee),
        "" if client is None else read_who(client),
        _unit(fields.get("grant"), COUNT) or 0,
        replaced,
        _by_channel(fields, pays),
        _flag(fields, "asked"),
    )


def _chain(node: Node) -> CaseChain:
    fields = Fields(node, ("balance", "tip", "tip_age", "confirmations", "coin_age", "fault", "lower_bound"))
    default = CaseChain()
    return CaseChain(
        _unit(fields.get("balance"), SATS) or default.balance_sats,
        _unit(fields.get("tip"), COUNT) or default.tip_height,
        _unit(fields.get("tip_age"), DURATION) or default.tip_age_ms,
        _unit(fields.get("confirmations"), COUNT) or default.confirmations,
        _unit(fields.get("coin_age"), DURATION) or default.coin_age_ms,
        _maybe(fields.get("fault"), _fault) or "",
        _maybe(fields.get("lower_bound"), need_flag),
    )


def _fault(node: Node) -> str:
    hint = "write quorum, fresh, behind or slow"
    word = need_text(node, hint)
    tag = f"policy-chain-{word.removeprefix('policy-chain-')}"
    if tag not in CHAIN_TAGS:
        raise ProfileError(node.line, node.path, f"`{shown(word, 40)}` is not a fault of the view; {hint}")
    return tag


def _intent(node: Node, context: Context) -> CaseIntent:
    """Parse a test case's signed payment intent: a device name, or a mapping with `device`, `pay`, `max_fee` etc."""
    if not isinstance(node, Mapping):
        return CaseIntent(read_who(node))
    fields = Fields(node, ("device", "pay", "max_fee", "expired", "spent"))
    return CaseIntent(
        read_who(fields.need("device", "write the device that signed it")),
        _maybe(fields.get("pay"), lambda pay: _pays(pay, context)),
        _unit(fields.get("max_fee"), SATS),
        _flag(fields, "expired"),
        _flag(fields, "spent"),
    )


def _grant(node: Node, context: Context) -> CaseGrant:
    """Parse a grant: `{to: gym, up_to: 100_000sat, payments: 12, left: 30d}`."""
    fields = Fields(node, ("to", "up_to", "payments", "left", "expired", "must_sign"))
    default = CaseGrant(b"", 0)
    must_sign, left = fields.get("must_sign"), _unit(fields.get("left"), DURATION)
    return CaseGrant(
        _recipient(fields.need("to", "write the recipient"), context)[0],
        SATS.read(fields.need("up_to", "write the total amount, such as `up_to: 100_000sat`")),
        _unit(fields.get("payments"), COUNT) or default.payments,
        -1 if _flag(fields, "expired") else left or default.left_ms,
        "" if must_sign is None else read_who(must_sign),
    )


def _signer(node: Node) -> CaseSeat:
    """Parse a signer: `home` or `{role: home, policy: DIGEST}`."""
    if not isinstance(node, Mapping):
        return CaseSeat(read_who(node))
    fields = Fields(node, ("role", "policy"))
    digest = fields.need("policy", "write the digest of its policy")
    text = need_text(digest, "write 64 hex digits")
    if not _DIGEST.fullmatch(text):
        raise ProfileError(
            digest.line, digest.path, "is not 64 hex digits; `assent policy show` prints the digest"
        )
    return CaseSeat(read_who(fields.need("role", "write its role")), bytes.fromhex(text))
