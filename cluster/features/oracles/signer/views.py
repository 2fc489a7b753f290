"""What a node knows of the chain through oracles, as the follower of blocks reports it and as the owner sees it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.signer.judge.chain_report import ChainReport
from policy.judging.facts import ChainUnknown
from policy.profile.oracles import Oracle, OracleRule


@dataclass(frozen=True, slots=True)
class ProvenView:
    """One wallet as of the last block whose proof was checked under `rule`.

    `attested_ms` has the newest time at which each oracle attested that block, by key. `trouble` says why the
    next block could not be checked, and is shown only once the view is no longer fresh.
    """

    rule: OracleRule
    report: ChainReport | None
    attested_ms: Mapping[bytes, int]
    trouble: str = ""


@dataclass(frozen=True, slots=True)
class OracleStatus:
    """An oracle's last valid answer: its age and tip height, or None if there was none, and its backends' tags."""

    oracle: Oracle
    age_ms: int | None
    height: int | None
    backends: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class ViewStatus:
    """The view of a wallet whose profile names oracles. `fault` is None while the view is fresh."""

    wallet_id: bytes
    rule: OracleRule
    is_own_backend: bool
    height: int | None
    fault: ChainUnknown | None
    fault_ms: int
    oracles: tuple[OracleStatus, ...]
    watched_ms: int  # since the start, or since the profile named these oracles
