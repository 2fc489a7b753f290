"""Compares what a member keeps about its duties with what it would build anew."""

from copy import copy
from unittest.mock import patch

from cluster.features.channels.signer.chain import quiet_channels


def _results(outlook, channels):
    report = outlook.report(is_fresh=True, states_facts=True)
    return {
        "report": (report.tip, report.views, report.claims, set(report.facts), set(report.warnings)),
        "overdue": outlook.overdue,
        "scripts": outlook.second_scripts,
        "secrets": outlook.uncertified_secrets,
        "duties": [
            [(p.duty.kind, p.duty.vout, p.duty.deadline) for p in outlook.pricings(it.id)] for it in channels
        ],
        "losses": [(outlook.losses(it.id), outlook.unplaced_sats(it.id)) for it in channels],
    }


def check_kept(claiming):
    """Fail unless each view of a member's `Claiming` gives what it would with nothing kept and no channel skipped."""
    work, channels = claiming.chain_work(), claiming._membership.channels
    anew = copy(claiming)
    anew._work = None
    assert anew.chain_work() == work, "the kept work of the chain thread is outdated"
    for view in (claiming._own, *claiming._shown.values()):
        if (outlook := view.look()) is not None:
            fresh = copy(view)
            fresh._outlook = fresh._quiet = None
            with patch.object(quiet_channels, "is_closing", lambda trace, held: True):
                expected = _results(fresh.look(), channels)
            kept = _results(outlook, channels)
            assert kept == expected, (
                f"kept duties are outdated: {[k for k in kept if kept[k] != expected[k]]}"
            )
