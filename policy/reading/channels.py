"""Parser for a profile's `channels:` section. It is loaded only for a profile that has one."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from curve import Point
from policy.profile.channels import OUR_DELAY, PEER_DELAY, Accept, ChannelRule, Names, PaymentLimits
from policy.profile.profile import Profile
from policy.profile.read_values import WHO, one_or_more, read_whos
from policy.profile.routing import MAX_FORWARD_CHANNELS, BalanceRange, ForwardRule, LoopOutRule
from policy.profile.tree import Entry, Fields, Mapping, Node, ProfileError, Scalar, kind_of, need_text
from policy.profile.units import COUNT, DURATION, RATE, SATS, SHARE, NotAQuantity, Unit
from policy.profile.wording import sats, shown

MAX_DEALERS = 16

_KEYS = (
    "dealers", "max", "total", "funding", "accept", "peer_delay", "our_delay", "reserve", "commitment_rate",
    "exit_rate", "close_fee", "opened_by", "closed_by", "payments", "book_bits", "forward", "loop_out",
)  # fmt: skip
_NODE_ID = re.compile(r"node:(0[23][0-9a-fA-F]{64})")
_CHANNEL_ID = re.compile(r"[0-9a-fA-F]{1,64}")
_ZERO = re.compile(r"0(?:\.0+)?(?= ?[A-Za-z%])")
_FORWARD_FEE = 0, 1_000_000
"""A route hint has 32 bits for this fee in msat."""
_BOOK_BITS = 9, 24
_LEAST_RATE, _MOST_RATE = 1_012, 100_000
"""The fee rates of a commitment that BOLT 3's minimum of 253 sat/kw and the validator allow."""


def read_channels(node: Node, base: Profile | None) -> ChannelRule:
    """Parse the `channels:` section of a profile that extends `base`."""
    if base is not None and not base.channel_rules:
        text = f"cannot allow what the base profile `{base.name}` refuses; add the section there first"
        raise ProfileError(node.line, node.path, text)
    fields = Fields(node, _KEYS)
    if base is not None:
        _check_base_allows(fields, base)
    hint = "write the budget for our own channels, such as `funding: {window: 7d, sum: 0.5btc}`"
    funding = Fields(fields.need("funding", hint), ("window", "sum"))
    rule = ChannelRule(
        _dealers(fields.need("dealers", "name the devices that may deal books, such as `{laptop: 0.5btc}`")),
        SATS.read(fields.need("max", "write the most for one channel, such as `max: 0.1btc`")),
        SATS.read(funding.need("sum", hint)),
        DURATION.read(funding.need("window", hint)),
        _accept(fields.get("accept")),
        opened_by=_names(fields.get("opened_by")),
        closed_by=_names(fields.get("closed_by")),
        payments=_payments(fields.get("payments")),
        total_sats=None if (total := fields.get("total")) is None else SATS.read(total),
        line=node.line,
        forward=_forward(fields.get("forward")),
        loop_out=_loop_out(fields.get("loop_out")),
    )
    return replace(
        rule,
        peer_delay=_optional(fields.get("peer_delay"), COUNT, rule.peer_delay, (PEER_DELAY, OUR_DELAY)),
        our_delay=_optional(fields.get("our_delay"), COUNT, rule.our_delay, (1, OUR_DELAY)),
        reserve_sats=_optional(fields.get("reserve"), SATS, rule.reserve_sats),
        commitment_rate=_optional(
            fields.get("commitment_rate"), RATE, rule.commitment_rate, (_LEAST_RATE, _MOST_RATE)
        ),
        exit_rate=_optional(fields.get("exit_rate"), RATE, rule.exit_rate),
        close_fee_sats=_optional(fields.get("close_fee"), SATS, rule.close_fee_sats),
        book_bits=_optional(fields.get("book_bits"), COUNT, rule.book_bits, _BOOK_BITS),
    )


def _optional(node: Node | None, unit: Unit[int], default: int, bounds: tuple[int, int] | None = None) -> int:
    if node is None:
        return default
    value = unit.read(node)
    if bounds is not None and not bounds[0] <= value <= bounds[1]:
        least, most = map(unit.show, bounds)
        raise ProfileError(
            node.line, node.path, f"{unit.show(value)} is out of range; write {least} to {most}"
        )
    return value


def _payments(node: Node | None) -> PaymentLimits:
    usual = PaymentLimits()
    if node is None:
        return usual
    fields = Fields(node, ("fee", "fee_share", "blocks"))
    return PaymentLimits(
        _optional(fields.get("fee"), SATS, usual.fee_sats),
        _optional(fields.get("fee_share"), SHARE, usual.fee_share),
        _optional(fields.get("blocks"), COUNT, usual.blocks, (1, usual.blocks)),
    )


def _dealers(node: Node) -> tuple[tuple[str, int], ...]:
    hint = "write each dealer's name with its cap, such as `{laptop: 0.5btc}`"
    if not isinstance(node, Mapping):
        raise ProfileError(node.line, node.path, f"is {kind_of(node)}; {hint}")
    if not 0 < len(node.entries) <= MAX_DEALERS:
        raise ProfileError(node.line, node.path, f"has {len(node.entries)} dealers; name 1 to {MAX_DEALERS}")
    for entry in node.entries:
        if not WHO.fullmatch(entry.key):
            raise ProfileError(entry.line, f"{node.path}.{shown(entry.key, 40)}", f"is not a name; {hint}")
    return tuple(sorted((entry.key, SATS.read(entry.node)) for entry in node.entries))


def _names(node: Node | None) -> Names:
    return None if node is None else read_whos(node).words


def _accept(node: Node | None) -> Accept | None:
    if node is None:
        return None
    fields = Fields(node, ("from", "min", "count", "window"))
    hint = "write all four, such as `accept: {from: anyone, min: 100_000sat, count: 6, window: 7d}`"
    return Accept(
        _peers(fields.need("from", hint)),
        SATS.read(fields.need("min", hint)),
        COUNT.read(fields.need("count", hint)),
        DURATION.read(fields.need("window", hint)),
    )


def _peers(node: Node) -> frozenset[bytes] | None:
    if isinstance(node, Scalar) and node.value == "anyone":
        return None
    hint = "write `anyone`, or a list of `node:` and the 66 hex digits of a node id"
    return frozenset(_peer(item, hint) for item in one_or_more(node, "write at least one peer, or `anyone`"))


def _peer(node: Node, hint: str) -> bytes:
    text = need_text(node, hint)
    match = _NODE_ID.fullmatch(text)
    try:
        return Point.from_bytes(bytes.fromhex(match[1] if match else "")).to_bytes()
    except ValueError:
        raise ProfileError(node.line, node.path, f"`{shown(text, 80)}` is not a node id; {hint}") from None


def _check_base_allows(fields: Fields, base: Profile) -> None:
    for section in base.channel_rules:
        for key, rule in (("forward", section.forward), ("loop_out", section.loop_out)):
            if rule is None and (node := fields.get(key)) is not None:
                text = f"cannot allow what the base profile `{base.name}` refuses; add `{key}` there first"
                raise ProfileError(node.line, node.path, text)


def _or_zero(unit: Unit[int]) -> Unit[int]:
    """Return the unit for a value that is no upper limit by itself, and so may be zero."""

    def parse(value: str | int | bool | None) -> int:
        if isinstance(value, str) and (zero := _ZERO.match(value)):
            with suppress(NotAQuantity):
                unit.parse(f"1{value[zero.end() :]}")  # checks the unit
                return 0
        return unit.parse(value)

    return replace(unit, parse=parse)


def _forward(node: Node | None) -> ForwardRule | None:
    if node is None:
        return None
    fields, usual = Fields(node, ("channels", "open", "fee", "fee_share")), ForwardRule((), 0)
    hint = "write each channel's id with the range of our balance, such as `{ID: {min: 0sat, max: 0.02btc}}`"
    return ForwardRule(
        _ranges(fields.need("channels", hint), hint),
        SATS.read(
            fields.need("open", "write the sum that forwards may put at risk, such as `open: 500_000sat`")
        ),
        _optional(fields.get("fee"), _or_zero(SATS), usual.fee_sats, _FORWARD_FEE),
        _optional(fields.get("fee_share"), _or_zero(SHARE), usual.fee_share),
        node.line,
    )


def _ranges(node: Node, hint: str) -> tuple[BalanceRange, ...]:
    if not isinstance(node, Mapping):
        raise ProfileError(node.line, node.path, f"is {kind_of(node)}; {hint}")
    if not 0 < len(node.entries) <= MAX_FORWARD_CHANNELS:
        text = f"has {len(node.entries)} channels; list up to {MAX_FORWARD_CHANNELS}, or remove `forward`"
        raise ProfileError(node.line, node.path, text)
    ranges: dict[bytes, BalanceRange] = {}
    for entry in node.entries:
        channel, fields = _channel_id(entry), Fields(entry.node, ("min", "max"))
        least = _optional(fields.get("min"), _or_zero(SATS), 0)
        most = SATS.read(fields.need("max", "write our highest balance in this channel, such as its size"))
        if least > most:
            text = f"{sats(least)} is above `max`, which is {sats(most)}; lower it, or raise `max`"
            raise ProfileError(entry.line, fields.path("min"), text)
        if channel in ranges:
            raise ProfileError(entry.line, entry.node.path, "is listed twice; remove one of them")
        ranges[channel] = BalanceRange(channel, least, most)
    return tuple(sorted(ranges.values()))


def _channel_id(entry: Entry) -> bytes:
    if not _CHANNEL_ID.fullmatch(entry.key):
        text = "is not a channel's id; write the 64 hex digits that `assent channel show ID` prints first"
    elif len(entry.key) < 64:  # A host could give another channel an id with the same start.
        text = f"is only the start of an id; write all 64 digits, which `assent channel show {entry.key}` prints first"
    else:
        return bytes.fromhex(entry.key)
    raise ProfileError(entry.line, entry.node.path, text)


def _loop_out(node: Node | None) -> LoopOutRule | None:
    if node is None:
        return None
    fields = Fields(node, ("providers", "open", "fee", "fee_share", "fees", "started_by", "forgiven"))
    who = "list each provider as `node:` and the 66 hex digits of the node id that signs its invoices"
    providers = frozenset(_peer(item, who) for item in one_or_more(fields.need("providers", who), who))
    cost = "write what one loop out may cost as both, such as `fee: 2_000sat` and `fee_share: 1%`"
    budget = "write what all loop outs may cost, such as `fees: {window: 30d, sum: 50_000sat}`"
    fees = Fields(fields.need("fees", budget), ("window", "sum"))
    return LoopOutRule(
        providers,
        SATS.read(
            fields.need("open", "write the sum that loop outs may put at risk, such as `open: 0.01btc`")
        ),
        _or_zero(SATS).read(fields.need("fee", cost)),
        _or_zero(SHARE).read(fields.need("fee_share", cost)),
        DURATION.read(fees.need("window", budget)),
        SATS.read(fees.need("sum", budget)),
        _names(fields.get("started_by")),
        _time_ms(fields.get("forgiven")),
        node.line,
    )


def _time_ms(node: Node | None) -> int:
    if node is None:
        return 0
    hint = "write the present time in the form `2027-01-31 14:00 UTC`"
    text = need_text(node, hint)
    with suppress(ValueError):
        if (seconds := datetime.strptime(text, "%Y-%m-%d %H:%M UTC").replace(tzinfo=UTC).timestamp()) > 0:
            return 1_000 * int(seconds)
    raise ProfileError(node.line, node.path, f"`{shown(text, 40)}` is not a time; {hint}")
