"""Determines how many of a wallet's addresses are used, from its members' reports."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.messages.spending.held import HeldWalletId
from cluster.protocol.wallets.charter import Charter


def vouched_indexes(
    charter: Charter, reports: Mapping[bytes, Mapping[bytes, HeldWalletId]]
) -> tuple[int, int] | None:
    """Return a wallet's next unused (receive, change) address indexes, according to its member nodes.

    With threshold t, each index is the t-th highest reported, so up to t-1 lying nodes cannot inflate it.
    Return None if fewer than t members reported. `reports` is keyed by node identity key, then by wallet id.
    """
    needed = min(charter.t, charter.n)
    latest = [reports.get(member.identity, {}).get(charter.wallet_id) for member in charter.members]
    known = [report for report in latest if report is not None]
    if len(known) < needed:
        return None
    receive = sorted((report.next_receive for report in known), reverse=True)[needed - 1]
    change = sorted((report.next_change for report in known), reverse=True)[needed - 1]
    return receive, change
