"""The linter's results, and the optional context that it uses besides the file."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import IntEnum

from policy.judging.facts import WalletFacts


class Severity(IntEnum):
    """The severity of a remark."""

    NOTE = 0
    WARNING = 1
    ERROR = 2


@dataclass(frozen=True, slots=True)
class Remark:
    """One lint result. `line` is 0 for something absent, `text` is the problem, and `mend` is the suggested fix."""

    severity: Severity
    line: int
    path: str
    text: str
    mend: str

    @classmethod
    def error(cls, line: int, path: str, text: str, mend: str) -> Remark:
        """Return a lint error, for something that is certainly a mistake."""
        return cls(Severity.ERROR, line, path, text, mend)

    @classmethod
    def warning(cls, line: int, path: str, text: str, mend: str) -> Remark:
        """Return a remark on a probable mistake."""
        return cls(Severity.WARNING, line, path, text, mend)

    @classmethod
    def note(cls, line: int, path: str, text: str, mend: str) -> Remark:
        """Return an informational remark."""
        return cls(Severity.NOTE, line, path, text, mend)


@dataclass(frozen=True, slots=True)
class Names:
    """The names that a policy may refer to, from the roster: node roles, clients, and approver roles with head
    counts. `approvers` is the number of approvers, if known.
    """

    nodes: frozenset[str]
    clients: frozenset[str]
    people: Mapping[str, int]
    approvers: int | None = None


@dataclass(frozen=True, slots=True)
class Known:
    """Optional context that enables more lint checks: the wallet, the roster, the time and a request's lifetime."""

    wallet: WalletFacts | None = None
    names: Names | None = None
    now_ms: int | None = None
    request_ms: int | None = None
    is_offline: bool = False
    has_only_electrum: bool = False


NOTHING_KNOWN = Known()
