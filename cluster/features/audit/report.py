"""The result of an audit: for each rule, how much was checked, its violations, and what could not be proven."""

from __future__ import annotations

from collections.abc import Callable, Collection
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

IN_DATABASES = {
    "N1": "each request that a machine stored has ended there, or is not yet overdue",
    "N2": "the listed signers of each stored transaction or proof are a quorum, and have recorded signing it",
    "N3": "no node recorded one nonce for two signatures",
    "N4": (
        "the amounts match the signed requests, and fit each node's part of the limits and of some tier's budgets, "
        "also at the times that other machines show"
    ),
    "N5": "the hash chains are whole, and contain each log head that another machine has stored",
    "N6": (
        "each signature follows a signed request, the node's verdict and the approvals of a tier that the request "
        "allows, and each looser policy has its consents; not checked are delays, rejections, the expiry of approvals, "
        "conditions on the time, chain, requester or earlier spends, a channel wallet's tiers, a node's first "
        "policy, and a change that eases only proofs in a policy without `proofs`; owners' approvals and grants are "
        "the node's own word"
    ),
    "N7": "every stored entry, acknowledgement and certificate is valid, and no promise was broken",
}
"""What each rule checks from databases alone."""

IN_TRANSCRIPTS = {
    "N1": "whether a coordinator reported a request or a result that it never stored",
    "N2": "whether a node sent a partial signature that became part of no stored transaction, and did not record it",
    "N3": "whether the recorded nonces are those with which the node signed",
    "N5": "the log heads that no other machine has stored, which include those of coordinators",
    "N6": "whether each signing order held the co-signers' valid verdicts, and met the policy's `quorum`",
}
"""What only transcripts can add to a rule."""

UNVERIFIED_WALLET = (
    "a wallet cannot be verified from these files, so its signatures are not checked; "
    "add the database of a coordinator, a client or an approver"
)
"""The gap for requests whose wallet is unknown. Nodes store its recovery data encrypted."""

CHECK_COPIES = (
    "First check that each database is its machine's newest, since an older copy looks like a rollback."
)

Progress = Callable[[int, int], None]
"""Hears how many records about channels have been replayed, and how many there are."""


def no_database(name: str) -> str:
    """Return the gap for a machine of which no database was given."""
    return f"no database of {name}"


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
    """The result for one rule. `gaps` lists what the available files cannot prove, and `notes` other observations.

    `need_transcripts` has the gaps that only transcripts can close. They are in `gaps` too, unless the audit is of
    databases only.
    """

    rule: str
    unit: str
    checked: int = 0
    findings: list[Finding] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    need_transcripts: list[str] = field(default_factory=list)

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
    """The results of all rules, in order. With `databases_only`, each rule covers only what `IN_DATABASES` says."""

    results: tuple[Result, ...]
    databases_only: bool = False
    missing: tuple[str, ...] = ()
    """The names of the nodes and coordinators of which no database was given."""
    missing_quorum: tuple[str, ...] = ()
    """The names of such nodes that can sign on their own."""

    @property
    def violated(self) -> bool:
        """True if any rule was violated."""
        return any(result.findings for result in self.results)

    @property
    def proven(self) -> bool:
        """True if every rule holds, with nothing left unproven."""
        return all(result.outcome == "holds" for result in self.results)

    def gaps_beyond(self, absent: Collection[str]) -> set[str]:
        """Return what is not proven for another reason than that these machines' databases are missing.

        Nodes that can sign on their own are never excused, since no other database need show what they signed.
        """
        accepted = (name for name in absent if name not in self.missing_quorum)
        return {gap for result in self.results for gap in result.gaps}.difference(map(no_database, accepted))

    @property
    def findings(self) -> tuple[tuple[str, Finding], ...]:
        """All violations, each with its rule id."""
        return tuple((result.rule, finding) for result in self.results for finding in result.findings)

    @property
    def lines(self) -> tuple[str, ...]:
        """The report as text: one line per rule, then the violations, the gaps and the notes."""
        lines = (
            ["Databases only: each rule is checked as far as they can show."] if self.databases_only else []
        )
        lines += [result.line for result in self.results]
        if any(rule in {"N2", "N5"} for rule, _ in self.findings):
            lines.append(CHECK_COPIES)
        for result in self.results:
            lines += [f"{result.rule} violated: {finding.line}" for finding in result.findings]
        for result in self.results:
            lines += [f"{result.rule} not proven: {gap}" for gap in result.gaps]
        for result in self.results:
            lines += [f"{result.rule} note: {note}" for note in result.notes]
        for rule in (result.rule for result in self.results if self.databases_only):
            lines.append(f"{rule} checked in the databases: {IN_DATABASES[rule]}")
            if rule in IN_TRANSCRIPTS:
                lines.append(f"{rule} only transcripts could add: {IN_TRANSCRIPTS[rule]}")
        return tuple(lines)
