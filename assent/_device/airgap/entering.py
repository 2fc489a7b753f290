"""An air-gapped node's side of an invitation to a running cluster, one bundle at a time.

As at set-up, the device may be switched off between bundles, so it stores its opening, encrypted, and reveals it
only for the first plan that it receives.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from assent._device.joining.openings import Openings, has_opening
from assent._device.joining.prepare import begin_setup, setup_datadir
from assent._device.members.codes import compare
from assent._device.members.entering import Applicant, NewcomerOwner, applicant_at, offered
from assent._device.members.new_device import EnterOptions, NewDevice
from assent._device.members.sent_policies import check_needs_no_clock
from assent.events import Progress
from cluster.errors import ClusterError, Refused
from cluster.features.airgap.device.envelope import InvitationEnvelope
from cluster.features.pairing.process.pending import store_pending
from cluster.features.pairing.protocol.admission.messages import (
    InviterMessage,
    already_used,
    read_inviter_message,
    seat_keys,
)
from cluster.features.pairing.protocol.admission.newcomer import Done, Newcomer
from cluster.features.pairing.protocol.admission.steps import Compare, Review
from cluster.features.pairing.protocol.pairing import Abort, Send, check_network
from cluster.features.pairing.signer import adopt_first
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.party import read_own_part
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Keys
from cluster.signer.node.vault import Vault

__all__ = ["InvitationAnswer", "answer_invitation"]


@dataclass(frozen=True, slots=True)
class InvitationAnswer:
    """The message to carry back to the inviter.

    `applicant` is set once this device has agreed, and `refusal` if its owner has rejected the code or the terms.
    """

    name: str
    message: bytes
    applicant: Applicant | None = None
    refusal: ClusterError | None = None


def answer_invitation(
    bundle: InvitationEnvelope, options: EnterOptions, owner: NewcomerOwner, report: Progress
) -> InvitationAnswer:
    """Answer one of an inviter's bundles, first creating this device's seed and data directory if needed."""
    heard = read_inviter_message(bundle.heard)
    welcome = heard.welcome
    if not welcome.is_of_nodes or [seat.kind for seat in welcome.seats] != ["node"]:
        raise Refused("an air-gapped device can join only as a node", code="pairing-conflict")
    check_network(welcome.network, options.network)
    datadir = DataDir.locate(options.root, welcome.network)
    if not exists(datadir.pending_file):
        setup_datadir(options.root, welcome.network)
    if heard.plan and not has_opening(datadir, bundle.meeting):
        raise already_used()
    report(offered(welcome))
    with begin_setup(datadir, "join", owner):
        _, seed = NewDevice(datadir, welcome.seats, options).open(owner)
        try:
            newcomer = _restored(datadir, seed.keys(datadir.network), bundle, heard)
            refusal = _drive(newcomer, datadir, owner)
            message = newcomer.message
        finally:
            seed.wipe()
    applicant = applicant_at(datadir) if newcomer.is_confirmed and refusal is None else None
    return InvitationAnswer(welcome.seats[0].name, message, applicant, refusal)


def _restored(datadir: DataDir, keys: Keys, bundle: InvitationEnvelope, heard: InviterMessage) -> Newcomer:
    """Return the state machine that has received the first plan of this invitation, and then the bundle."""
    openings, meeting = Openings(datadir, Vault(keys.secrets, keys.sealing_key())), bundle.meeting
    stored = openings.revealed()
    if stored is None or stored.meeting != meeting:
        stored = openings.bind(meeting, bundle.heard if heard.plan else b"")
    own = seat_keys(read_own_part(datadir, read_config(datadir)))
    opening = openings.value(stored)
    newcomer = Newcomer(heard.welcome, (own,), keys.identity(), meeting, opening, adopt_first)
    newcomer.receive(stored.heard)
    newcomer.receive(bundle.heard)
    return newcomer


def _drive(newcomer: Newcomer, datadir: DataDir, owner: NewcomerOwner) -> ClusterError | None:
    """Step until there is a message for the inviter. Return the error if the owner has ended the admission."""
    while True:
        step = newcomer.step()
        if step.store is not None:
            store_pending(datadir, replace(step.store, words=step.store.fingerprint()))
        match step.action:
            case Send() | Done():
                return None
            case Compare() as comparison:
                compare(newcomer, comparison, owner)
            case Review(plan):
                check_needs_no_clock(plan.policies)
                (newcomer.accept if owner.accepts(plan, plan.roster_store(b"")) else newcomer.reject)()
            case Abort(error) if newcomer.is_rejected:
                return error
            case Abort(error):
                raise error
