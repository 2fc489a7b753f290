"""Parser for a profile's `chain:` section. It is loaded only for a profile that has one."""

from __future__ import annotations

import re

from curve import Point
from policy.profile.oracles import MAX_AGE_EACH_BLOCK_MS, MAX_AGE_MS, Oracle, OracleRule
from policy.profile.profile import Profile
from policy.profile.read_values import NAME, WHO
from policy.profile.tree import Fields, Mapping, Node, ProfileError, Sequence, kind_of, nearest, need_text
from policy.profile.units import COUNT
from policy.profile.wording import shown

MAX_ORACLES = 16

_KEY = re.compile(r"[0-9a-fA-F]{64}")
_KEY_HINT = "write the 64 hex digits of the oracle's x-only public key"
_SIGNS = {"each-minute": MAX_AGE_MS, "each-block": MAX_AGE_EACH_BLOCK_MS}


def read_oracles(node: Node, base: Profile | None) -> OracleRule:
    """Parse the `chain:` section of a profile that extends `base`."""
    fields = Fields(node, ("oracles", "need", "use"))
    use = fields.get("use")
    by_filters = use is not None and _word(use, ("statements", "filters")) == "filters"
    listed = fields.need("oracles", "write one `NAME: KEY` line for each oracle")
    oracles: list[Oracle] = []
    for name, item in _entries(listed):
        oracle = _oracle(name, item, by_filters=by_filters)
        if first := next((other for other in oracles if other.key == oracle.key), None):
            raise ProfileError(
                item.line, item.path, f"has the same key as `{first.name}`; list each key once"
            )
        oracles.append(oracle)
    rule = OracleRule(tuple(oracles), _need(fields, len(oracles)), by_filters, node.line)
    if base is not None and base.oracles is not None and base.oracles.plain() != rule.plain():
        text = f"differs from that of the base profile `{base.name}`, which also applies here; remove it"
        raise ProfileError(node.line, node.path, text)
    return rule


def _word(node: Node, known: tuple[str, ...]) -> str:
    word = need_text(node, f"write {' or '.join(known)}")
    if word not in known:
        raise ProfileError(node.line, node.path, f"`{shown(word, 40)}` is unknown{nearest(word, known)}")
    return word


def _entries(node: Node) -> list[tuple[str, Node]]:
    """Return each oracle's name and value. In a plain list the name is empty."""
    if isinstance(node, Sequence):
        entries = [("", item) for item in node.items]
    elif isinstance(node, Mapping):
        entries = [(entry.key, entry.node) for entry in node.entries]
    else:
        raise ProfileError(
            node.line, node.path, f"is {kind_of(node)}; write `NAME: KEY` lines or a list of keys"
        )
    if not entries:
        raise ProfileError(node.line, node.path, "is empty; name an oracle, or remove the `chain` section")
    if len(entries) > MAX_ORACLES:
        raise ProfileError(node.line, node.path, f"has {len(entries)} oracles; the maximum is {MAX_ORACLES}")
    for name, item in entries:
        if name and not (NAME.fullmatch(name) or WHO.fullmatch(name)):
            text = "is not a valid name; use up to 32 lower-case letters, digits, - and _"
            raise ProfileError(item.line, item.path, text)
    return entries


def _oracle(name: str, node: Node, *, by_filters: bool) -> Oracle:
    max_age_ms = MAX_AGE_MS
    if isinstance(node, Mapping):
        fields = Fields(node, ("key", "signs"))
        node, signs = fields.need("key", _KEY_HINT), fields.get("signs")
        if signs is not None:
            max_age_ms = _SIGNS[_word(signs, tuple(_SIGNS))]
            if max_age_ms != MAX_AGE_MS and not by_filters:
                text = (
                    "`each-block` needs `use: filters`, because a statement is signed on request; remove it"
                )
                raise ProfileError(signs.line, signs.path, text)
    key = _key(node)
    return Oracle(name or key.hex()[:8], key, max_age_ms)


def _key(node: Node) -> bytes:
    text = need_text(node, _KEY_HINT)
    if text[:2] in {"02", "03"} and _KEY.fullmatch(text[2:]):
        raise ProfileError(
            node.line, node.path, f"is a compressed key; remove its first two digits, {text[:2]}"
        )
    if not _KEY.fullmatch(text):
        problem = f"has {len(text)} characters" if len(text) != 64 else "is not hexadecimal"
        raise ProfileError(node.line, node.path, f"{problem}; {_KEY_HINT}")
    try:
        return Point.from_xonly(bytes.fromhex(text)).xonly()
    except ValueError:
        raise ProfileError(node.line, node.path, "is not a valid public key; copy it again") from None


def _need(fields: Fields, count: int) -> int:
    least = count // 2 + 1
    allowed = f"write {least}" if least == count else f"write {least} to {count}"
    node = fields.need("need", f"say how many oracles must agree: {allowed}")
    need = COUNT.read(node)
    if need < least:
        raise ProfileError(
            node.line, node.path, f"{need} is not more than half of {count} oracles; {allowed}"
        )
    if need > count:
        raise ProfileError(node.line, node.path, f"{need} is more than the {count} listed; {allowed}")
    return need
