"""Checks that the host's device and f members of a channel wallet hold too few oracle keys to blind a member."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.messages.types import Concern
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.charter import Charter
from policy.profile.oracles import OracleRule

_COORDINATOR_SUFFIX = "-coordinator"


def blinding_fault(
    rule: OracleRule,
    roster: Roster,
    charter: Charter,
    me: bytes,
    claimed: Mapping[bytes, bytes],
    host: bytes = b"",
) -> Concern | None:
    """Return a concern if they are known to hold `need` of the keys. `host` replaces the charter's."""
    together, f = _holders(rule, roster, charter, me, claimed, host)
    if len(together) < rule.need:
        return None
    return Concern(
        f"the oracles of {' and '.join(together)} are enough to hide blocks from this member",
        f"the host's device and any {f} of the members must hold fewer than `need` keys, "
        "so add oracles to its policy and raise `need`",
    )


def silencing_fault(
    rule: OracleRule,
    roster: Roster,
    charter: Charter,
    me: bytes,
    claimed: Mapping[bytes, bytes],
    host: bytes = b"",
) -> Concern | None:
    """Return a concern if fewer than `need` keys are left without theirs.

    They could then take a preimage's openings from the others, and keep this member from giving its own.
    """
    together, _ = _holders(rule, roster, charter, me, claimed, host)
    if len(rule.oracles) - len(together) >= rule.need:
        return None
    return Concern(
        f"without the oracles of {' and '.join(together)} this member opens no preimage, so a payment to the wallet "
        "could be lost",
        "give it a chain backend, or `need` oracles that reach it without them and the host",
    )


def _holders(
    rule: OracleRule,
    roster: Roster,
    charter: Charter,
    me: bytes,
    claimed: Mapping[bytes, bytes],
    host: bytes = b"",
) -> tuple[list[str], int]:
    """Return the names of the host's device and of up to f members that hold keys, and f.

    A key does not show who holds it. It counts as a device's if the profile calls it by that device's name, or if
    `claimed` has it under that member's identity. `host` is the one that the owners have named in place of the
    charter's, if any.
    """
    spec = channel_spec(charter)
    assert spec is not None  # the callers have a channel wallet
    hosts = (
        entry.name for entry in roster.coordinators if entry.identity.startswith(host or spec.host_prefix)
    )
    of_host = {name for each in hosts for name in (each, each.removesuffix(_COORDINATOR_SUFFIX))}
    members = {roster.name_of(member.identity) for member in charter.members if member.identity != me}
    claims = {(roster.name_of(member), key) for member, key in claimed.items()}
    holders = {
        name
        for name in members | of_host
        if any(oracle.name == name or (name, oracle.key) in claims for oracle in rule.oracles)
    }
    return [*sorted(holders & of_host), *sorted(holders - of_host)[: spec.f]], spec.f
