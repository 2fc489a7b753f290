"""The outcome of a seed: the audit's findings, and the violations seen during the run."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass

from simulator.losses import Losses
from simulator.rosters import changes_rosters

from cluster.features.audit import Finding, Report

REQUESTS = 20
"""The minimum number of requests in a run whose roster stays as it is."""

FAULTS = 5
"""The minimum number of faults in a run."""


def least_requests(seed: int) -> int:
    """Return the minimum number of requests in a seed's run. Changes of the roster take the place of some."""
    return 8 if changes_rosters(seed) else REQUESTS


@dataclass
class Outcome:
    """The outcome of one seed."""

    seed: int
    report: Report
    evil: frozenset[str]
    requests: int
    faults: Counter[str]
    finals: int
    digest: str
    lively: bool
    unheard: str
    """An honest node that gets no heartbeats from a peer after healing, or ""."""
    unlike: str
    """A node whose state differs from its records, a broken rule of roster changes, or ""."""
    losses: Losses
    by_leaf: int
    """The number of signed spends that used a recovery leaf."""
    proofs: int
    """The number of signed proofs."""

    @property
    def breaches(self) -> tuple[tuple[str, Finding], ...]:
        """The audit's findings against parties that were not compromised."""
        return tuple(
            (rule, finding)
            for rule, finding in self.report.findings
            if finding.party not in self.evil
            and not self._by_puppet(rule, finding)
            and not self.losses.explains(rule, finding)
        )

    def _by_puppet(self, rule: str, finding: Finding) -> bool:
        """Return True for findings caused by the attacker with the coordinator's key, who sends false outcomes."""
        lies = {"N5": "sent messages during a run", "N1": "announced a final transaction"}
        known = rule in lies and finding.text.startswith(lies[rule])
        return finding.party == "coord" and known and self.faults["evil coordinator"] > 0

    def _expects(self, gap: str) -> bool:
        """Return True for a gap that a lost database, a wrong clock or a stolen key explains."""
        name, _, text = gap.partition(": ")
        if self.faults["clock"] and text.startswith("it may have signed with"):
            return True
        return self.losses.expects(gap) or (
            name in self.evil and text.startswith(("signed the link", "its records from before"))
        )

    @property
    def faulty(self) -> str:
        """A one-line description of the violation, or ""."""
        if self.breaches:
            rule, finding = self.breaches[0]
            return f"{rule}: {finding.line}"
        if self.losses.wrong:
            return self.losses.wrong
        gaps = [gap for r in self.report.results for gap in r.gaps if not self._expects(gap)]
        if gaps:
            return f"not proven: {gaps[0]}"
        if self.requests < least_requests(self.seed) or self.faults.total() < FAULTS:
            return f"a run of {self.requests} requests and {self.faults.total()} faults is none"
        if self.unlike:
            return self.unlike
        if self.unheard:
            return f"{self.unheard} once all was well again"
        return "" if self.lively else "an honest request was not signed once all was well again"
