"""The parts of a node's or coordinator's status that describe UTXO oracles. The rules of `replies` apply."""

from __future__ import annotations

from msgspec import Struct


class OracleShown(Struct, frozen=True):
    """An oracle that a profile names. `age_ms` and `height` are of its last answer, and None before the first."""

    name: str
    key: str
    age_ms: int | None
    height: int | None
    is_asked: bool  # no filters are fetched while the node's own backend works
    is_silent: bool
    has_conflict: bool
    backends: tuple[str, ...]


class OracleView(Struct, frozen=True):
    """A wallet's view of the chain. Unless it is fresh, `fault` is the tag of the demand that failed `fault_ms` ago."""

    wallet: str
    use: str
    need: int
    own_backend: bool
    height: int | None
    fault: str
    why: str
    do: str
    fault_ms: int
    is_starting: bool  # the node has only just begun to ask these oracles
    oracles: tuple[OracleShown, ...]


class OwnOracle(Struct, frozen=True):
    """A node as an oracle. `silent` says why it signs nothing and `attests` why it attests no blocks, or is ""."""

    key: str
    silent: str
    attests: str
    height: int | None  # of the newest block that it attests
    first: int | None = None


class OracleLink(Struct, frozen=True):
    """A coordinator's link to a standalone oracle, with the age of its last answer."""

    address: str
    answered_ms: int | None
    trouble: str = ""
