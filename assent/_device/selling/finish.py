"""After the pairing of a seller's set-up: make the savings and the channel wallet, and add the web server.

The web server takes no part in the pairing, whose plan shows the savings' policies and rescue address. It joins as by
`assent member add`, and each other owner compares words of its screen. Every step skips what is done already.
"""

from __future__ import annotations

import dataclasses
import ipaddress
import time
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Protocol

from assent._client.backups.sheet import write_first_sheet
from assent._client.channels.host_reliance import check_new_wallet
from assent._device.approving.approvals import find_matter
from assent._device.channels.member_listening import DEFAULT_PORT
from assent._device.joining.device import Device
from assent._device.joining.finish import (
    PairedWallet,
    concurrently,
    finish_wallet,
    follow_keygen,
    paired_client,
    propose,
)
from assent._device.members.inviting import Host, Inviting
from assent._device.members.receivers import receiver_addition
from assent._device.members.voters import NodeVoter, Voter
from assent._device.selling.plan import channel_charter, check_proposal, fills_only, receiver_name
from assent._device.settings.node_settings import save_settings, use_settings
from assent.events import Event, Progress, ignore
from assent.node import Node, Signer
from cluster.admin.control.channel_requests import MemberNeeds
from cluster.admin.control.member_replies import MemberChange
from cluster.admin.control.pending import WalletProposed
from cluster.errors import ClusterError, Refused, Waiting
from cluster.features.pairing.protocol.admission.vacancies import Vacancy
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.keygen import Keygen, patience_ms
from cluster.features.pairing.protocol.plan import CHANNEL_WALLET, CheckedPlan
from cluster.features.pairing.protocol.set_ups import SELLER
from cluster.io.transport.own_address import address_towards, is_own
from cluster.process.settings.config import Config, read_config
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["Seller", "Terms", "approve_channel_wallet", "finish_selling"]

_POLL_S = 0.3


@dataclass(frozen=True, slots=True)
class Terms:
    """An owner's answers about channels on mainnet, as for `Node.approve_channels`."""

    accepts_unreviewed: bool
    cap: str
    dealer: str
    peers: str


class Seller(Protocol):
    """The prompts and screens of a seller's set-up that follow the approval. A front end implements them."""

    def settings(self, config: Config, address: str) -> Config:
        """Return a node's settings with a tested backend and a listener, which is at `address` if that is not ""."""

    def terms(self, needs: MemberNeeds) -> Terms:
        """Ask for what mainnet demands. Raise Refused unless the owner acknowledges the risk there."""

    def show_wallets(self, savings: PairedWallet, channels: Wallet, sheet: Path) -> None:
        """Show both wallets, and the second's `sheet`. They are usable even if no web server ever joins."""

    def host(self) -> Host:
        """Return the prompts with which the first device invites the web server."""

    def confirm_owner(self) -> None:
        """Ask for the passphrase again after a long wait, in which another person may have come to this screen."""

    def knows_receiver(self, voter: Voter, change_id: str) -> bool:
        """Return True once words from the web server's screen fit the change, or False if the owner refuses it."""


class MakingChannelWallet(Event, frozen=True):
    """The savings are made, and the second key generation begins."""

    def describe(self) -> str:
        """Return what the command waits for."""
        return "generating the channel wallet's key, and verifying its backup"


class AwaitingReceiver(Event, frozen=True):
    """The first device has yet to propose the web server."""

    def describe(self) -> str:
        """Return what the command waits for."""
        return "\nwaiting for the web server, which the first device invites..."


class ReceiverAnswered(Event, frozen=True):
    """This node has approved or refused the receiver `name`."""

    name: str
    is_approved: bool

    def describe(self) -> str:
        """Return the answer, and what follows."""
        if self.is_approved:
            return (
                f"{self.name} is a member once most devices have its words; `assent pages sell-a-page` goes on "
                "with the channel"
            )
        return (
            f"you refused {self.name}; refuse it on the other devices too, and then invite the web server with "
            f"`assent member add {self.name} --as receiver`"
        )


def finish_selling(
    device: Device,
    plan: CheckedPlan,
    invitation: Invitation,
    seller: Seller,
    report: Progress,
    *,
    proposes: bool,
) -> PairedWallet:
    """Make all that a seller's plan describes, and return the savings. Set `proposes` on the first device."""
    _settle(
        device, seller, _nearby_address(invitation, 0 if proposes else plan.place + 1), has_client=proposes
    )
    savings = finish_wallet(device, plan, report, proposes=proposes)
    savings = dataclasses.replace(savings, set_up=SELLER if proposes else "", channels=CHANNEL_WALLET)
    report(MakingChannelWallet())
    channels = _make_channel_wallet(device, plan, seller, report, proposes=proposes)
    seller.show_wallets(savings, channels, write_first_sheet(device.datadir.backup_file(CHANNEL_WALLET)))
    voter = NodeVoter(Node(device.datadir), partial(_attended_signer, device, seller))
    vacancy = receiver_addition(receiver_name(plan), CHANNEL_WALLET, voter.roster_store())
    is_approved = True
    if proposes:
        _invite(device, voter, vacancy, seller)
    else:
        report(AwaitingReceiver())
        is_approved = _answer(voter, vacancy, seller, patience_ms(plan) / 1000)
    report(ReceiverAnswered(receiver_name(plan), is_approved))
    return savings


def _attended_signer(device: Device, seller: Seller) -> Signer:
    seller.confirm_owner()
    return device.signer


def _nearby_address(invitation: Invitation, place: int) -> str:
    """Return where this member can listen, or "" unless it is on the first device's machine, network or VPN."""
    host = invitation.where.rpartition(":")[0]
    try:
        ipaddress.IPv4Address(host)
    except ValueError:
        return ""
    return f"{host}:{DEFAULT_PORT + place}" if is_own(host) else address_towards(host)


def _settle(device: Device, seller: Seller, address: str, *, has_client: bool) -> None:
    """Give the node its backend and listener, and the first device's client the same backend unless it has one."""
    node, before = Node(device.datadir), read_config(device.datadir)
    # Behind a proxy, the machine's own address may be meant to stay unknown.
    config = seller.settings(before, "" if before.member_listen or before.socks else address)
    if config != before and node.is_running():
        use_settings(node, config, device.signer)
    else:
        save_settings(device.datadir, config)
    if has_client and not (client := read_config(device.datadir_of("client"))).chain:
        shared = dataclasses.replace(client, chain=config.chain, socks=config.socks or client.socks)
        save_settings(device.datadir_of("client"), shared)


def _make_channel_wallet(
    device: Device, plan: CheckedPlan, seller: Seller, report: Progress, *, proposes: bool
) -> Wallet:
    node, charter = Node(device.datadir), channel_charter(plan)
    made: list[Wallet] = []
    approve = partial(approve_channel_wallet, node, device.signer, plan, seller)
    # The proposer reports nothing, because its lines would land in the prompts.
    concurrently(
        lambda: propose(device, plan, charter, ignore) if proposes else None,
        lambda check: made.append(follow_keygen(device, Keygen(plan, charter), report, approve, check)),
    )
    if proposes:
        with paired_client(device, report) as client:
            check_new_wallet(client, made[0])
    return made[0]


def approve_channel_wallet(
    node: Node, signer: Signer, plan: CheckedPlan, seller: Seller, subject: bytes
) -> None:
    """Approve the proposal of a charter that is derived from `plan`. Raise Misbehaviour if it has more in it."""
    terms = seller.terms(node.member_needs(subject.hex()))
    proposal = find_matter(node, subject.hex())
    assert isinstance(proposal, WalletProposed)  # no key is made without this node's approval
    check_proposal(plan, proposal, node.member_needs(proposal.id))
    if terms.cap:
        node.approve_channels(
            proposal.id,
            signer,
            cap=terms.cap,
            dealer=terms.dealer,
            peers=terms.peers,
            accept_unreviewed=terms.accepts_unreviewed,
        )
    else:
        node.approve(proposal.id, signer, accept_unreviewed=terms.accepts_unreviewed)


def _invite(device: Device, voter: NodeVoter, vacancy: Vacancy, seller: Seller) -> None:
    is_proposed = any(change.own and not change.refused for change in _changes(voter, vacancy))
    if not (is_proposed or _has_joined(voter, vacancy)):
        voter.check(vacancy.trial_edits())
        inviting = Inviting(
            device.datadir,
            voter.roster_store(),
            vacancy,
            voter.shown().older_coordinators,
            lambda: nullcontext(voter),
            lambda datadir: device.seed.copy(),
        )
        inviting.run(seller.host())


def _answer(voter: Voter, vacancy: Vacancy, seller: Seller, patience_s: float) -> bool:
    """Wait for the change that adds the web server, and answer it. Any other change stays in the owner's inbox."""
    deadline_s = time.monotonic() + patience_s
    while time.monotonic() < deadline_s:
        changes = _changes(voter, vacancy)
        if any(change.answer == "approved" for change in changes):
            return True
        for change in (change for change in changes if not change.answer):
            is_known = seller.knows_receiver(voter, change.id)
            try:
                voter.answer(bytes.fromhex(change.id), yes=is_known)
                is_answered = True
            except ClusterError:
                if any(still.id == change.id for still in _changes(voter, vacancy)):
                    raise
                is_answered = False
            # The others can decide without this answer, at any moment.
            if not is_known and _has_joined(voter, vacancy):
                raise _already_added(vacancy)
            if is_answered:
                return is_known
        if _has_joined(voter, vacancy):
            return True
        time.sleep(_POLL_S)
    raise Waiting(
        "both wallets are ready, but no web server has joined; run `assent start` again on the first device, and "
        "`assent join` here",
        code="keygen-waiting",
    )


def _already_added(vacancy: Vacancy) -> Refused:
    name = vacancy.seats[0].name
    return Refused(
        f"the other devices have already added {name}; if it is not your web server, run `assent member suspend "
        f"{name}` on each node",
        code="fingerprint-mismatch",
    )


def _changes(voter: Voter, vacancy: Vacancy) -> list[MemberChange]:
    shown, proposals = voter.shown().changes, voter.roster_store().open
    fitting = {key.hex() for key, change in proposals.items() if fills_only(vacancy, change.body.edits)}
    return [change for change in shown if change.id in fitting and not change.void]


def _has_joined(voter: Voter, vacancy: Vacancy) -> bool:
    history = voter.roster_store().history.current
    return any(
        member.name == vacancy.seats[0].name
        for member in (*history.members.values(), *history.former.values())
    )
