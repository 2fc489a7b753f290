"""What `assent join` does on a device that is invited to a running cluster."""

from __future__ import annotations

import click

from assent._client.client_device import is_receiver
from assent._device.members.entering import Applicant, EnterOptions, applicant_at, enter_cluster
from assent._device.members.sent_policies import policy_lines, profile_in
from assent._device.newcomers.pending import require_member
from assent._device.policies.ready import built_in_policy_texts
from assent.cli.common.call import Call
from assent.cli.common.output import Output, words_table
from assent.cli.common.unreviewed import acknowledge
from assent.cli.joining.codes import TerminalCodes
from assent.cli.joining.screen import custom_policy_lines, ready_policy_lines
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.notify import offer_notifications
from assent.events import Level
from cluster.admin.members.node_changes import node_change
from cluster.errors import Refused, Waiting, one_line
from cluster.features.pairing.protocol.admission.invitation import MemberInvitation
from cluster.features.pairing.protocol.admission.plan import NodePlan
from cluster.features.pairing.protocol.admission.policies import StartingPolicy
from cluster.features.pairing.ready_policies import recognised
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config
from cluster.protocol.members.describing import lines
from cluster.protocol.members.holders import epoch_after, targets_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.judge.profiles import Texts

__all__ = ["TerminalNewcomer", "enter", "show_again"]

_FIRST_COMMAND = {
    "person": "`assent pending` lists what waits for your answer",
    "client": "`assent wallet take` fetches the wallets",
    "viewer": "`assent receive` shows an address",
    "receiver": "`assent service configure --public URL --price AMOUNT` sets its prices (`assent pages sell-a-page`)",
    "node": (
        "it gets its share by itself. Once `assent member list` says so, print its sheet from `assent backup show "
        "--sheet sheet.html` and keep that with its seed phrase, which no older backup serves"
    ),
    "coordinator": "it serves the cluster while it runs",
}

_NODE_RUNS = (
    "This node is running and waits. Leave it on, because the change cannot finish without it; after a reboot, start "
    "it with `assent run`, or have `assent service install` do that. "
)
_NODE_STOPPED = (
    "This node is NOT RUNNING, and the change cannot finish without it; start it with `assent run`. "
)

_NEEDS_CHAIN = (
    "To get its share of a channel wallet, this node needs a chain backend or oracles. Run `assent chain use URL "
    "--node` here, and then `assent stop` and `assent run --background`."
)

_PHONES = """
A phone cannot reach this coordinator until the change counts. If the change needs a phone's approval, carry it by file:
  1. On the node that proposed it, run `assent member export members.json`.
  2. On the phone, load that file under Members, approve, and choose "Save this device's file".
  3. On that node, run `assent member import` with the phone's file.
Do this now, or the delay is the long one. A phone with a share signs only after the delay, so repeat it then.
Once the change counts, run `assent phone link` here, and scan its code inside the app or page on each phone."""

_NO_GATEWAY = "Only if a member is a phone: run `assent phone setup` here, and see `assent pages on-a-phone`."


class TerminalNewcomer(TerminalOwner, TerminalCodes):
    """The prompts of a set-up, and the screen with the codes. Implements `NewcomerOwner`."""

    def accepts(self, plan: NodePlan, roster_store: RosterStore) -> bool:
        """Show a new node's terms, and return True if the owner accepts them."""
        return accepts_terms(self._call, plan, roster_store)


def enter(call: Call, invitation: MemberInvitation, options: EnterOptions) -> None:
    """Answer an invitation, and show the fingerprint that the other approvers ask for."""
    applicant = enter_cluster(invitation, options, TerminalNewcomer(call), call.output.report)
    _show(call.output, applicant)
    offer_notifications(call, applicant.datadir)


def show_again(call: Call, datadir: DataDir) -> None:
    """Show the fingerprint again, or that this device has become a member."""
    applicant = applicant_at(datadir)
    try:
        require_member(datadir, call.unlock, call.output.report)
    except Waiting:
        if applicant is None:
            raise
        _show(call.output, applicant)
        return
    config = read_config(datadir)
    facts = {"member": True, "name": config.name, "network": datadir.network, "datadir": str(datadir.path)}
    role = "receiver" if is_receiver(datadir) else config.role
    call.output.give(facts, f"{config.name} is now a member; {_FIRST_COMMAND[role]}")


def _phone_steps(datadir: DataDir) -> str:
    place = datadir if read_config(datadir).role == "coordinator" else datadir.beside("coordinator")
    return _PHONES if read_config(place).door else _NO_GATEWAY


def _show(output: Output, applicant: Applicant) -> None:
    datadir = applicant.datadir
    state = "is proposed" if applicant.is_proposed else "may not have been proposed"
    rows = [f"change of members {applicant.change_id[:16]} {state}:"]
    rows += [f"  {one_line(line)}" for line in applicant.lines]
    rows += [
        "",
        "Whoever approves it is asked for words of this fingerprint:",
        "",
        words_table(applicant.fingerprint),
    ]
    if applicant.address:
        rows += ["", "If no other coordinator is left, they first run:", ""]
        rows += [f"    assent member connect {applicant.address}"]
    facts = {
        "member": False,
        "name": applicant.name,
        "network": datadir.network,
        "datadir": str(datadir.path),
    }
    change = {
        "id": applicant.change_id,
        "fingerprint": applicant.fingerprint,
        "proposed": applicant.is_proposed,
    }
    output.give({**facts, **change, "coordinator_address": applicant.address}, "\n".join(rows))
    running = "Keep this device's coordinator running (`assent run`). " if applicant.address else ""
    if applicant.kind == "node":
        running = _NODE_RUNS if process_at(datadir.control_socket) else _NODE_STOPPED
    output.talk(
        f"\n{running}This device is a member once the owners have approved and any delay has passed; then "
        f"{_FIRST_COMMAND[applicant.kind]}. Until then, `assent join` shows this again."
    )
    if applicant.has_channel_policy and not read_config(datadir).chain:
        output.talk(_NEEDS_CHAIN)
    if applicant.address:
        output.talk(_phone_steps(datadir))
    if not applicant.is_proposed:
        output.talk("If `assent member list` on a node does not show this change, ask for a new invitation.")


# What the owner of a new node reads and confirms before the change that adds it is proposed.


def accepts_terms(call: Call, plan: NodePlan, roster_store: RosterStore) -> bool:
    """Show the node's policies, who will hold each key and the limit, and return True if the owner accepts them."""
    talk, edits = call.output.talk, plan.proposal.edits
    wallets = {wallet.origin.wallet_id: wallet.origin.name for wallet in edits.wallets}
    for policy, summary in zip(plan.policies, policy_lines(plan.policies, wallets), strict=True):
        talk(f"\nThis node starts with the {one_line(summary)}. Read all of it:\n")
        words = _policy_words(policy, plan.proposal.edits, roster_store, verbose=call.output.verbose)
        click.echo("\n".join(words), err=True)  # `talk` would convert its amounts
    talk(
        "\n".join(
            ("", "The change will", *(f"  {one_line(line)}" for line in lines(edits, roster_store)), "")
        )
    )
    change = node_change(roster_store, edits)
    assert change is not None  # the plan is of a change of nodes
    for note in (*change.warnings, change.limit):
        talk(note, Level.WARNING)
    try:
        acknowledge(call, roster_store, edits, is_given=False)
    except Refused:
        return False
    return click.confirm("\nJoin with this policy and these holders?", default=False, err=True)


def _policy_words(
    policy: StartingPolicy, edits: Edits, roster_store: RosterStore, *, verbose: bool
) -> list[str]:
    """Return the set-up's table for a policy that has exactly the digest of a ready one, and else every rule."""
    profile, shapes = profile_in(policy), [(it.t, len(it.nodes)) for _, it in targets_of(roster_store, edits)]
    choices, texts = [noted_policy(profile)], built_in_policy_texts()
    rosters = epoch_after(roster_store, edits).roster, roster_store.roster
    for roster in () if verbose or profile.channel_rules else rosters:
        if ready := recognised(profile.digest, profile.name, choices, roster, texts):
            return ready_policy_lines(ready, shapes)
    return custom_policy_lines(Texts(policy.text, policy.base, policy.payees), verbose=verbose)
