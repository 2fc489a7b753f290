"""The audit's entry point, which applies all rules."""

from __future__ import annotations

from cluster.features.audit.answers import every_record
from cluster.features.audit.approvals import every_approval
from cluster.features.audit.ends import every_end
from cluster.features.audit.heads import every_head
from cluster.features.audit.nonces import every_nonce
from cluster.features.audit.report import Progress, Report
from cluster.features.audit.run import Run
from cluster.features.audit.spending import every_budget
from cluster.protocol.wallets.channel_wallet import is_channel_wallet


def audit(run: Run, progress: Progress = lambda done, total: None) -> Report:
    """Check the record logs and messages in `run` against the audit rules, and return the report."""
    first = every_end(run), every_record(run), every_nonce(run)
    heads, approvals = every_head(run), every_approval(run)
    if not any(is_channel_wallet(wallet.charter) for wallet in run.wallets.values()):
        return Report((*first, every_budget(run), heads, approvals))
    from cluster.features.audit.channels.payments import (
        Payments,  # imported late: most clusters have no channels
    )
    from cluster.features.audit.channels.rule import every_entry

    entries, logs = every_entry(run, progress)
    payments = Payments(run, logs)
    payments.check_approvals(approvals)
    return Report((*first, every_budget(run, payments.spends), heads, approvals, entries))
