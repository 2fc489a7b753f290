"""An air-gapped signer's plan between the last approval and the coordinator's first bundle.

Other devices can end a pairing until the server has the signer's approval, and a stored roster cannot be replaced.
So the signer only notes that it has seen every approval, and stores the roster once a bundle is signed under it.
"""

from __future__ import annotations

from pathlib import Path

from msgspec.structs import replace

from assent._device.directory.setup_progress import Progress, load_progress, store_progress
from assent._device.joining.device import store_plan
from cluster.features.airgap.device.round_trip import VerifiedBundle
from cluster.features.pairing.protocol.plan import CheckedPlan, plan_digest, read_plan
from cluster.io.presence import exists
from cluster.io.settings.files import profile_of_text
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.party import opened
from cluster.protocol.messages.kinds import SignedMessage

__all__ = ["accept_approved", "forget_approved", "is_approved", "note_approved"]


def note_approved(datadir: DataDir, plan: CheckedPlan) -> None:
    """Store that this device has verified every owner's approval of `plan`."""
    write_private(_file(datadir), plan.digest)


def is_approved(datadir: DataDir, progress: Progress | None) -> bool:
    """Return True if `note_approved` was called for the plan that this device's owner approved last."""
    if progress is None or progress.agreed is None or not exists(_file(datadir)):
        return False
    return read_private(_file(datadir)) == plan_digest(progress.agreed.plan)


def accept_approved(datadir: DataDir, bundle: SignedMessage) -> None:
    """Store the roster and policy of a noted plan, if any. Raise UsageError if `bundle` is not from that roster."""
    progress = load_progress(datadir, "node", Progress)
    if progress is None or progress.accepted or not is_approved(datadir, progress):
        return
    agreed = progress.agreed
    assert agreed is not None
    with opened(datadir, "node") as party:
        plan = read_plan(agreed.plan, party.part, agreed.commitment, agreed.wanted, profile_of_text)
        has_other_roster = party.roster is not None and party.roster_exact != plan.plan.roster
        if has_other_roster or exists(datadir.pending_file):  # it has taken an invitation instead
            return
        VerifiedBundle.read(bundle, plan.roster, party.part.identity)
        store_plan(party, plan)
    store_progress(datadir, "node", replace(progress, accepted=True))


def forget_approved(datadir: DataDir) -> None:
    """Delete the note of a finished set-up."""
    _file(datadir).unlink(missing_ok=True)


def _file(datadir: DataDir) -> Path:
    return datadir.path / "joining-approved"
