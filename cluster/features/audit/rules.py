"""The audit's entry point, which applies all rules."""

from __future__ import annotations

from dataclasses import replace

from cluster.features.audit.answers import every_record
from cluster.features.audit.approvals import every_approval
from cluster.features.audit.budgets.spending import every_budget
from cluster.features.audit.ends import every_end
from cluster.features.audit.heads import every_head
from cluster.features.audit.nonces import every_nonce
from cluster.features.audit.report import Progress, Report, Result
from cluster.features.audit.run import Run
from cluster.features.audit.signers import missing_quorum
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

_OF_RECORDED_SIGNATURES = frozenset({"N3", "N4", "N6"})
"""The rules that judge signing records, and so are unproven wherever N2 cannot show that those are complete."""


def audit(run: Run, progress: Progress = lambda done, total: None, *, databases_only: bool = False) -> Report:
    """Check the record logs and messages in `run` against the audit rules, and return the report.

    With `databases_only`, a rule is not held to be unproven for what only transcripts can show.
    """
    results = _results(run, progress)
    unrecorded = list(results[1].gaps)
    for result in results:
        if result.rule in _OF_RECORDED_SIGNATURES:
            result.gaps += unrecorded
        # Two logs of one node can begin alike, and then show the same things.
        distinct = {replace(it, file=it.file if it.height is None else ""): it for it in result.findings}
        result.findings = list(distinct.values())
        result.gaps = list(dict.fromkeys(result.gaps + ([] if databases_only else result.need_transcripts)))
    missing = (*run.missing("node"), *run.missing("coordinator"))
    return Report(results, databases_only, missing, missing_quorum(run))


def _results(run: Run, progress: Progress) -> tuple[Result, ...]:
    first = every_end(run), every_record(run), every_nonce(run)
    heads, approvals = every_head(run), every_approval(run)
    if not any(is_channel_wallet(wallet.charter) for wallet in run.wallets.values()):
        return (*first, every_budget(run), heads, approvals)
    from cluster.features.audit.channels.payments import (
        Payments,  # imported late: most clusters have no channels
    )
    from cluster.features.audit.channels.rule import every_entry

    entries, logs = every_entry(run, progress)
    payments = Payments(run, logs)
    payments.check_approvals(approvals)
    return (*first, every_budget(run, payments.spends), heads, approvals, entries)
