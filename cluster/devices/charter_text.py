"""Parses a user's options for a new wallet's charter: external keys, the key-path quorum and recovery leaves.

Leaves use descriptor syntax with names in place of keys: `and_v(v:pk(heir),older(52560))`. A timelock may also
be a duration (`older(365d)`) or a date (`after(2030-01-31)`).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, time

from cluster.devices.client_wallets import Proposed
from cluster.errors import UsageError
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.roster.roster import NAME
from cluster.protocol.wallets.channel_wallet import is_channel_wallet, spec_for_channels
from cluster.protocol.wallets.charter import FROST_SCHEME, MUSIG2_SCHEME, Charter, LeafPlan, Outsider
from cluster.protocol.wallets.scheme_table import spec_of
from policy.profile.wording import read_day
from taproot import AFTER_IS_TIME, OLDER_IS_TIME

_TIMED = re.compile(r"and_v\(v:(?P<inner>.+),(?P<lock>older|after)\((?P<until>[^()]+)\)\)")
_PK = re.compile(r"pk\((?P<key>[^()]+)\)")
_MUSIG = re.compile(r"pk\(musig\((?P<keys>[^()]+)\)\)")
_FROST = re.compile(r"pk\(frost\((?P<wallet>[^()]+)\)\)")
_MULTI = re.compile(r"multi_a\((?P<needed>[0-9]{1,2}),(?P<keys>[^()]+)\)")
_NUMBER = re.compile(r"\d{1,20}")
_SPAN = re.compile(r"([0-9]{1,6})([dh])")
_UNIT_S = 512
_HELP = (
    "write `NAME=MINISCRIPT`, such as `inheritance=and_v(v:pk(heir),older(52560))`; the signers can be pk(NAME), "
    "pk(musig(NAME,NAME)), pk(frost(WALLET)) or multi_a(2,NAME,NAME,NAME)"
)


@dataclass(frozen=True, slots=True)
class Parts:
    """The parsed options of a new wallet: its external keys, its recovery scripts and who signs by the key
    path.

    `favourite` holds the participant indexes of the Taproot key-path signers.
    """

    outsiders: tuple[Outsider, ...] = ()
    leaves: tuple[LeafPlan, ...] = ()
    favourite: tuple[int, ...] = ()

    @property
    def cosigning(self) -> int:
        """The number of external keys that cosign ordinary payments, rather than appear only in recovery leaves."""
        return sum(outsider.cosigns for outsider in self.outsiders)


@dataclass(frozen=True, slots=True)
class Template:
    """A user's unparsed options for a new wallet. A `threshold` of 0 means that everyone must sign."""

    scheme: str
    threshold: int = 0
    favourite: str = ""
    cosigners: tuple[str, ...] = ()
    heirs: tuple[str, ...] = ()
    leaves: tuple[str, ...] = ()
    channels: tuple[int, bytes] | None = None

    def parts(self, members: Sequence[str], wallets: Mapping[str, Proposed]) -> Parts:
        """Parse the options for a wallet with these members. Raise UsageError if one is invalid.

        Args:
            wallets: the finished wallets that `frost(NAME)` may refer to.
        """
        cosigning = [_outsider(text, "--cosigner", cosigns=True) for text in self.cosigners]
        outsiders = (*cosigning, *(_outsider(text, "--heir", cosigns=False) for text in self.heirs))
        names = [*members, *(outsider.name for outsider in outsiders)]
        leaves = tuple(_leaf(text, names, wallets) for text in self.leaves)
        favourite = _participant_indexes(self.favourite, names, "--favourite") if self.favourite else ()
        return Parts(outsiders, leaves, favourite)


@dataclass(frozen=True, slots=True)
class Shape:
    """A new wallet's scheme, threshold and parsed options."""

    scheme: str
    threshold: int
    parts: Parts
    channels: tuple[int, bytes] | None = None
    """For a channel wallet, how many members may be hostile, and the host's identity key."""

    @property
    def spec(self) -> str:
        """The version label of the FROST or MuSig2 specification that the new wallet will follow."""
        standards = spec_of(self.scheme)
        return standards if self.channels is None else spec_for_channels(standards, *self.channels)

    def favourite(self, members: int) -> tuple[int, ...]:
        """Return the participants who sign by the Taproot key path of a t-of-n MuSig2 wallet.

        They are those that the user chose, or else the first `threshold` participants.
        """
        cosigners = members + self.parts.cosigning
        if self.scheme != MUSIG2_SCHEME or self.threshold >= cosigners:
            return self.parts.favourite
        return self.parts.favourite or tuple(range(self.threshold))

    def fits(self, charter: Charter) -> bool:
        """Return True if a charter has this scheme, threshold, external keys, recovery leaves and key-path quorum."""
        if (self.channels is not None or is_channel_wallet(charter)) and charter.spec != self.spec:
            return False
        return (charter.scheme, charter.t, charter.outsiders, charter.leaves, charter.favourite) == (
            self.scheme,
            self.threshold,
            self.parts.outsiders,
            self.parts.leaves,
            self.favourite(charter.n),
        )


def _outsider(text: str, option: str, *, cosigns: bool) -> Outsider:
    name, equals, key = text.partition("=")
    if not equals or not NAME.fullmatch(name):
        raise UsageError(f"{option}: write NAME=[fingerprint/path]xpub", code="invalid-charter")
    return Outsider(name, key.strip(), cosigns)


def _participant_indexes(text: str, names: Sequence[str], option: str) -> tuple[int, ...]:
    wanted = [name.strip() for name in text.split(",")]
    unknown = [name for name in wanted if name not in names]
    if unknown:
        raise UsageError(
            f"{option}: {unknown[0]} is not a participant; choose from {', '.join(names)}",
            code="unknown-participant",
        )
    if len(set(wanted)) != len(wanted):
        raise UsageError(f"{option}: duplicate name", code="duplicate-name")
    return tuple(sorted(names.index(name) for name in wanted))


def _leaf(text: str, names: Sequence[str], wallets: Mapping[str, Proposed]) -> LeafPlan:
    name, equals, script = text.partition("=")
    script = "".join(script.split())
    if not equals or not NAME.fullmatch(name):
        raise UsageError(f"--leaf: {_HELP}", code="invalid-charter")
    timed = _TIMED.fullmatch(script)
    inner, older, after = script, 0, 0
    if timed:
        inner = timed["inner"]
        older, after = (
            (_older(timed["until"]), 0) if timed["lock"] == "older" else (0, _after(timed["until"]))
        )
    if matched := _MUSIG.fullmatch(inner):
        keys = _participant_indexes(matched["keys"], names, f"--leaf {name}")
        return LeafPlan(name, "musig", keys, len(keys), older, after)
    if matched := _FROST.fullmatch(inner):
        other = wallets.get(matched["wallet"])
        if other is None or other.wallet is None:
            raise UsageError(
                f"--leaf {name}: no finished wallet {matched['wallet']} is known here", code="unknown-wallet"
            )
        if other.charter.scheme != FROST_SCHEME:
            raise UsageError(
                f"--leaf {name}: {matched['wallet']} is not a FROST wallet; list its members in musig(...) instead"
            )
        if is_channel_wallet(other.charter):
            raise UsageError(
                f"--leaf {name}: {matched['wallet']} is a channel wallet, whose key must guard no other coins",
                code="invalid-charter",
            )
        key = other.wallet.public.key.key.public_key
        return LeafPlan(name, "frost", (), 0, older, after, other.charter.wallet_id, key)
    if matched := _MULTI.fullmatch(inner):
        keys = _participant_indexes(matched["keys"], names, f"--leaf {name}")
        return LeafPlan(name, "multi", keys, int(matched["needed"]), older, after, NO_ID)
    if matched := _PK.fullmatch(inner):
        return LeafPlan(
            name, "pk", _participant_indexes(matched["key"], names, f"--leaf {name}"), 1, older, after
        )
    raise UsageError(f"--leaf {name}: {_HELP}", code="invalid-charter")


def _older(text: str) -> int:
    if _NUMBER.fullmatch(text) and 0 < int(text) <= 0xFFFF:
        return int(text)
    span = _SPAN.fullmatch(text)
    seconds = int(span[1]) * (86_400 if span[2] == "d" else 3_600) if span else 0
    units = -(-seconds // _UNIT_S)
    if not 0 < units <= 0xFFFF:
        raise UsageError(
            "--leaf: older() takes 1 to 65535 blocks (455 days), or a time up to 388d, such as older(365d)",
            code="invalid-charter",
        )
    return OLDER_IS_TIME | units


def _after(text: str) -> int:
    if _NUMBER.fullmatch(text) and 0 < int(text) < 1 << 31:
        return int(text)
    try:
        moment = int(datetime.combine(read_day(text), time.min, UTC).timestamp())
    except ValueError:
        moment = 0
    if not AFTER_IS_TIME <= moment < 1 << 31:  # a script would read an earlier day as a height
        raise UsageError(
            "--leaf: after() takes a future block height, or a future day up to 2038-01-19, such as "
            "after(2030-01-31)",
            code="invalid-charter",
        )
    return moment
