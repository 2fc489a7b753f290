"""The result of an audit: for each rule, how much was checked, its violations, and what could not be proven."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

RULES = {
    "N1": "every acknowledged request was completed or closed",
    "N2": "every partial signature sent was recorded",
    "N3": "no nonce was reused",
    "N4": "spending stayed within the policy limits",
    "N5": "every record log is intact and matches its published heads",
    "N6": "every signature has valid approvals",
    "N7": "every channel log is valid, and its members kept their promises",
}
"""The statement of each rule, by rule id. N7 is checked only in a cluster with a channel wallet."""

Progress = Callable[[int, int], None]
"""Hears how many records about channels have been replayed, and how many there are."""


@dataclass(frozen=True, slots=True)
class Finding:
    """A violation of an audit rule: who committed it, what happened, and the file and record number that show it."""

    party: str
    file: str
    text: str
    height: int | None = None
    request_id: bytes = b""

    @property
    def line(self) -> str:
        """The finding as one line of text."""
        where = self.file if self.height is None else f"{self.file} record {self.height}"
        about = f", request {self.request_id.hex()}" if self.request_id else ""
        return f"{self.party}: {self.text} ({where}{about})"


@dataclass(slots=True)
class Result:
    """The result for one rule. `gaps` lists what the available files cannot prove, and `notes` other observations."""

    rule: str
    unit: str
    checked: int = 0
    findings: list[Finding] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def outcome(self) -> str:
        """The rule's outcome: `violated`, `not proven` or `holds`."""
        if self.findings:
            return "violated"
        return "not proven" if self.gaps else "holds"

    @property
    def line(self) -> str:
        """The rule, its outcome and the number of items checked, as one line of text."""
        return f"{self.rule} {RULES[self.rule]}: {self.outcome} ({self.checked:_} {self.unit})"


@dataclass(frozen=True, slots=True)
class Report:
    """The results of all rules, in order."""

    results: tuple[Result, ...]

    @property
    def violated(self) -> bool:
        """True if any rule was violated."""
        return any(result.findings for result in self.results)

    @property
    def proven(self) -> bool:
        """True if every rule holds, with nothing left unproven."""
        return all(result.outcome == "holds" for result in self.results)

    @property
    def findings(self) -> tuple[tuple[str, Finding], ...]:
        """All violations, each with its rule id."""
        return tuple((result.rule, finding) for result in self.results for finding in result.findings)

    @property
    def lines(self) -> tuple[str, ...]:
        """The report as text: one line per rule, then the violations, the gaps and the notes."""
        lines = [result.line for result in self.results]
        for result in self.results:
            lines += [f"{result.rule} violated: {finding.line}" for finding in result.findings]
        for result in self.results:
            lines += [f"{result.rule} not proven: {gap}" for gap in result.gaps]
        for result in self.results:
            lines += [f"{result.rule} note: {note}" for note in result.notes]
        return tuple(lines)
