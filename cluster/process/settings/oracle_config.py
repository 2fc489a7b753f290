"""Reads and writes the keys of config.yaml that concern oracles: `oracle`, `oracle_from` and `oracles`."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.errors import ConfigError
from cluster.protocol.messages.oracles import MAX_ORACLES
from policy.profile.tree import (
    Fields,
    Node,
    ProfileError,
    need_flag,
    need_items,
    need_number,
    need_text,
)

MAX_HEIGHT = 2**31 - 1

_ENDPOINTS = (
    "write a list of standalone oracles, like [tcp://192.168.1.5:7714]; "
    "oracles' keys belong under `chain: oracles:` in a node's policy"
)


def read_oracle_keys(fields: Fields, *, has_chain: bool) -> tuple[bool, int | None, tuple[str, ...]]:
    """Return the values of `oracle`, `oracle_from` and `oracles`. Raise ProfileError if one is invalid."""
    oracle, first, endpoints = fields.get("oracle"), fields.get("oracle_from"), fields.get("oracles")
    if oracle is not None and need_flag(oracle) and not has_chain:
        text = "an oracle needs a chain backend of its own; add `chain`, or remove this line"
        raise ProfileError(oracle.line, oracle.path, text)
    return (
        need_flag(oracle),
        read_height(first),
        () if endpoints is None else _endpoints(endpoints),
    )


def write_oracle_keys(oracle: bool, first: int | None, endpoints: Sequence[str]) -> list[str]:
    """Return the lines of config.yaml for those of the keys that are set."""
    lines = ["# UTXO oracles (docs/guides/run-a-node.md)."]
    lines += ["oracle: true"] if oracle else []
    lines += [] if first is None else [f"oracle_from: {first}"]
    return lines + (["oracles:", *(f'  - "{endpoint}"' for endpoint in endpoints)] if endpoints else [])


def read_height(tree: Node | None) -> int | None:
    """Parse the height of an oracle's first block, if there is one."""
    if tree is None:
        return None
    return need_number(tree, 0, MAX_HEIGHT, "write the height of a block, like 960000")


def _endpoints(tree: Node) -> tuple[str, ...]:
    from cluster.io.transport import check_endpoint

    endpoints = []
    for item in need_items(tree, _ENDPOINTS):
        try:
            endpoints.append(check_endpoint(need_text(item, _ENDPOINTS)))
        except ConfigError as wrong:
            raise ProfileError(item.line, item.path, str(wrong)) from None
    if len(endpoints) > MAX_ORACLES:
        raise ProfileError(tree.line, tree.path, f"has {len(endpoints)} oracles; the limit is {MAX_ORACLES}")
    return tuple(dict.fromkeys(endpoints))
