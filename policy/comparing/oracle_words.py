"""Describes a change of a profile's oracles. Keys are shown in full, since anybody can give a key a trusted name."""

from __future__ import annotations

from collections.abc import Iterator

from policy.profile.oracles import Oracle, OracleRule
from policy.profile.wording import duration


def oracle_change(old: OracleRule | None, new: OracleRule | None) -> str:
    """Return the differences between two `chain:` sections in one line."""
    if new is None:
        return "oracles are no longer used"
    if old is None:
        named = ", ".join(map(_named, new.oracles))
        return f"believes the {_use(new)} of {new.need} of these oracles: {named}"
    return "; ".join(_differences(old, new))


def _differences(old: OracleRule, new: OracleRule) -> Iterator[str]:
    before = {oracle.key: oracle for oracle in old.oracles}
    yield from (f"oracle {_named(oracle)} removed" for oracle in old.oracles if oracle.key not in new.keys)
    for oracle in new.oracles:
        if oracle.key not in before:
            yield f"oracle {_named(oracle)} added"
        elif (age_ms := before[oracle.key].max_age_ms) != oracle.max_age_ms:
            yield f"oracle {oracle.name} stays fresh for {duration(age_ms)} -> {duration(oracle.max_age_ms)}"
    if (old.need, len(old.oracles)) != (new.need, len(new.oracles)):
        yield f"needs {old.need} of {len(old.oracles)} -> {new.need} of {len(new.oracles)}"
    if old.by_filters != new.by_filters:
        yield f"uses {_use(old)} -> {_use(new)}"


def _named(oracle: Oracle) -> str:
    return f"{oracle.name} ({oracle.key.hex()})"


def _use(rule: OracleRule) -> str:
    return "filters" if rule.by_filters else "statements"
