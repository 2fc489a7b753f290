"""Parser for a profile's `channels:` section. It is loaded only for a profile that has one."""

from __future__ import annotations

import re
from dataclasses import replace

from curve import Point
from policy.profile.channels import OUR_DELAY, PEER_DELAY, Accept, ChannelRule, Names, PaymentLimits
from policy.profile.profile import Profile
from policy.profile.read_values import WHO, one_or_more, read_whos
from policy.profile.tree import Fields, Mapping, Node, ProfileError, Scalar, kind_of, need_text
from policy.profile.units import COUNT, DURATION, RATE, SATS, SHARE, Unit
from policy.profile.wording import shown

MAX_DEALERS = 16

_KEYS = (
    "dealers", "max", "total", "funding", "accept", "peer_delay", "our_delay", "reserve", "commitment_rate",
    "exit_rate", "close_fee", "opened_by", "closed_by", "payments", "book_bits",
)  # fmt: skip
_NODE_ID = re.compile(r"node:(0[23][0-9a-fA-F]{64})")
_BOOK_BITS = 9, 24
_LEAST_RATE, _MOST_RATE = 1_012, 100_000
"""The fee rates of a commitment that BOLT 3's minimum of 253 sat/kw and the validator allow."""


def read_channels(node: Node, base: Profile | None) -> ChannelRule:
    """Parse the `channels:` section of a profile that extends `base`."""
    if base is not None and not base.channel_rules:
        text = f"cannot allow what the base profile `{base.name}` refuses; add the section there first"
        raise ProfileError(node.line, node.path, text)
    fields = Fields(node, _KEYS)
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
    hint = "write each dealer's roster name with its cap, such as `{laptop: 0.5btc}`"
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
    return frozenset(map(_peer, one_or_more(node, "write at least one peer, or `anyone`")))


def _peer(node: Node) -> bytes:
    hint = "write `anyone`, or a list of `node:` and the 66 hex digits of a node id"
    text = need_text(node, hint)
    match = _NODE_ID.fullmatch(text)
    try:
        return Point.from_bytes(bytes.fromhex(match[1] if match else "")).to_bytes()
    except ValueError:
        raise ProfileError(node.line, node.path, f"`{shown(text, 80)}` is not a node id; {hint}") from None
