"""Chooses the members, threshold and host of a new channel wallet, and has the nodes make it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass

from assent._client.channels.events import CoordinatorUnchecked
from assent._client.channels.host_link import run_call
from assent._client.new_wallets.keygen import make_wallet
from assent._client.new_wallets.proposal import Proposal, prepare_proposal, present_nodes
from assent._client.session import ClientSession
from cluster.devices.charter_text import Template
from cluster.devices.queries.host_call import HostCall
from cluster.errors import PeerError, Refused, UsageError, one_line
from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.roster.roster import CoordinatorEntry, Roster
from cluster.protocol.wallets.channel_shape import AIR_GAPPED_ROLE, PHONE_ROLE, check_acknowledged
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.charter import FROST_SCHEME
from cluster.protocol.wallets.wallet import Wallet
from lightning.group import certifying_quorum
from lightning.values import MAX_MEMBERS

__all__ = ["Wishes", "choose_threshold", "make_channel_wallet", "plan_channel_wallet"]

_GREETING_S = 5.0
_MIN_MEMBERS = 3

_ADVICE = {
    "channel-device": "a phone or an air-gapped signer cannot be a member, so name other nodes with --members",
    "channel-no-anchor": "each member needs a guard file, so add one as `assent doctor` there says, and restart twice",
    "channel-no-backend": "a member cannot see the chain, so run "
    "`assent chain use URL --node` there and restart it; then run this command again",
    "channel-few-backends": "more members than may be hostile need a chain backend, so run `assent chain use URL "
    "--node` on another and restart it, or try again in a minute if they have just started",
    "channel-oracles": "the host's device and the members that may be hostile hold too many of a member's oracle "
    "keys, so add oracles to its policy and raise `need`",
    "keygen-charter": "the name may be taken at a member",
}


@dataclass(frozen=True, slots=True)
class Wishes:
    """The user's options for a channel wallet. Empty `members` and `host`, and a `threshold` of None, are chosen."""

    name: str
    members: Sequence[str] = ()
    threshold: int | None = None
    hostile: int = 1
    host: str = ""


def plan_channel_wallet(client: ClientSession, wishes: Wishes) -> Proposal:
    """Return the proposal of a channel wallet, or the earlier one that it repeats. Nothing is sent or stored."""
    roster = client.party.need_roster()
    nodes = present_nodes(roster).values()
    members = wishes.members or [
        node.name for node in nodes if node.role not in {PHONE_ROLE, AIR_GAPPED_ROLE}
    ]
    threshold = choose_threshold(len(members), wishes.hostile, wishes.threshold)
    template = Template(
        FROST_SCHEME, threshold, channels=(wishes.hostile, _host(roster, wishes.host).identity)
    )
    return prepare_proposal(client, wishes.name, members, template, None)


def choose_threshold(n: int, f: int, wanted: int | None) -> int:
    """Return `wanted`, or else the lowest threshold that lets the most members be off.

    Raises:
        UsageError: the shape is forbidden. The message says which would work.
    """
    possible = range(f + 1, n - f + 1)
    if n > MAX_MEMBERS:
        problem = f"a channel wallet has at most {MAX_MEMBERS} members, not {n}; choose some with --members"
    elif n < _MIN_MEMBERS:
        problem = (
            f"a channel wallet needs at least {_MIN_MEMBERS} nodes that stay on, not {n}, or else one hostile member "
            "could help the peer steal; phones and air-gapped signers do not count, so add a computer with "
            "`assent member add` (2-of-3 works, and 3-of-4 lets one be off); if the nodes called phone or offline "
            "are such computers, name all members with --members"
        )
    elif f < 1 or not possible:
        most = (n - 1) // 2
        problem = (
            f"{n} members cannot be safe with --hostile {f}; choose {'1' if most == 1 else f'1 to {most}'}"
        )
    elif wanted is None:
        return min(possible, key=lambda t: certifying_quorum(t, n, f))
    elif wanted in possible:
        return wanted
    else:
        harm = "sign alone" if wanted <= f else "stop the others from closing a channel"
        working = " or ".join(f"{t}-of-{n}" for t in possible)
        problem = f"in {wanted}-of-{n}, {f} hostile could {harm}; {working} would work"
    raise UsageError(problem, code="invalid-channel-shape")


def make_channel_wallet(
    client: ClientSession, proposal: Proposal, timeout_s: int, life_s: int, *, accept_unreviewed: bool = False
) -> Wallet:
    """Have the nodes make the wallet, as `make_wallet` does. Raise PeerError unless the coordinators can serve it.

    On mainnet it needs `accept_unreviewed`. Each node demands that of its own owner too.
    """
    check_acknowledged(proposal.charter, is_accepted=accept_unreviewed)
    if proposal.earlier is None:
        _check_coordinators(client, proposal)
    try:
        return make_wallet(client, proposal.charter, proposal.earlier, timeout_s, life_s, manual=True)
    except Refused as refused:
        advice = [text for code, text in _ADVICE.items() if code in str(refused)]
        raise Refused("; ".join((str(refused), *advice)), code=refused.code) from None


def _host(roster: Roster, name: str) -> CoordinatorEntry:
    for entry in roster.coordinators:
        if name in {"", entry.name}:
            return entry
    names = ", ".join(entry.name for entry in roster.coordinators)
    raise UsageError(
        f"--host: {one_line(name[:40])} is not a coordinator of the cluster ({names})",
        code="unknown-coordinator",
    )


def _check_coordinators(client: ClientSession, proposal: Proposal) -> None:
    """Raise PeerError if the host is silent, or any coordinator runs another release."""
    roster, spec = client.party.need_roster(), channel_spec(proposal.charter)
    assert spec is not None  # `plan_channel_wallet` made the charter
    keys = tuple(entry.identity for entry in roster.coordinators)
    call = HostCall(Topic(NO_ID, NO_ID), os.urandom(32), keys)
    with client.line() as connection:
        run_call(connection, call, _GREETING_S)
    for entry in roster.coordinators:
        if entry.identity in call.refused:
            raise connection.release_error(entry.identity)
        if entry.identity in call.replies:
            continue
        if entry.identity.startswith(spec.host_prefix):
            raise PeerError(
                f"{entry.name}, which is to host the channels, did not answer; start it with `assent run`, or "
                "choose another coordinator with --host",
                code="channel-host-unreachable",
            )
        client.progress(CoordinatorUnchecked(entry.name))
