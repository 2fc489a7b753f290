"""Create a wallet: propose its charter to the nodes, and wait until every owner has approved it and made a backup."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace

from msgspec import structs

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import keep
from assent._client.members.roster_stores import catch_up
from assent._client.new_wallets.proposal import Proposal, holding_name
from assent._client.session import ClientSession
from assent.events import Event
from cluster.devices.client_views import KeygenView
from cluster.devices.client_wallets import Proposed
from cluster.errors import ConfigError, Misbehaviour, Refused, Waiting
from cluster.process.device_connection import ClientConnection, now
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.states import StatusState
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["KeygenProgressed", "make_wallet", "repeated_or_new", "with_newest_roster"]


_STATUS_S = 5
"""How long to wait for the coordinator to say how an earlier proposal stands."""

_STATES = {
    "asked": "waiting for approval",
    "agreed": "its owner agreed",
    "first-message": "key generation round 1 sent",
    "second-message": "key generation round 2 sent",
    "copy-awaited": "key generated, waiting for a confirmed backup",
    "unfinished": "key generation failed on this node",
    "acknowledged": "backup confirmed",
    "declined": "declined",
    "unreachable": "cannot be reached",
    "version-mismatch": "runs another release; see `assent status`",
}

_OWNER_COMMANDS = {
    "asked": "`assent approve {charter}`",
    "copy-awaited": "`assent backup show --wallet {wallet} --out FILE` and `assent backup check FILE`",
    "unreachable": "`assent run` (if it is air-gapped, run `assent offline export --to {node}` here)",
}

_FOR_CHANNELS = {
    "asked": " with --setup, and give it a chain backend if it has none",
    "copy-awaited": ", unless `assent approve` is waiting there",
}


class KeygenProgressed(Event, frozen=True):
    """Event: a node has advanced to another step of creating a wallet.

    `state` names the step, such as `asked` or `agreed`. `next_commands` holds any commands that the node's
    owner must now run.
    """

    node: str
    state: str
    next_commands: str = ""

    def describe(self) -> str:
        """Return the node's state, and what its owner must do next."""
        action = f"; its owner must run {self.next_commands}" if self.next_commands else ""
        return f"  {self.node}: {_STATES.get(self.state, self.state)}{action}"


def with_newest_roster(client: ClientSession) -> ClientSession:
    """Fetch the changes of members that this client lacks, and return it with its directory locked again.

    A client hears of a change only when it connects, and must not offer a key to a node that has been removed.
    """
    catch_up(client)
    client.party.enter()
    client.party.load_roster()
    return replace(client, book=wallets_of_client(client.party))


def repeated_or_new(
    client: ClientSession, name: str, plan: Callable[[ClientSession], Proposal]
) -> tuple[ClientSession, Proposal]:
    """Return what `plan` proposes under a name, with the client that goes on to make it.

    A repeat resumes the earlier proposal, and needs no coordinator if that wallet is finished. A proposal that was
    refused or has expired while no command waited for it gives up its name.
    """
    if earlier := holding_name(client.book, name):
        try:
            return client, plan(client)
        except ConfigError as error:
            if error.code != "wallet-name-taken" or not _give_up_if_failed(client, earlier):
                raise
    client = with_newest_roster(client)
    return client, plan(client)


def _give_up_if_failed(client: ClientSession, earlier: Proposed) -> bool:
    """Ask the coordinator about an unfinished proposal. If it has failed, store that and return True."""
    if earlier.wallet is not None:
        return False
    with client.line() as connection:
        view = _resume(client, connection, earlier)
        connection.wait(lambda: bool(view.nodes) or _has_ended(view), _STATUS_S)
        if view.wallet is not None or not _has_ended(view):
            return False
        connection.send(connection.client.give_up(digest(earlier.exact), now(), os.urandom(32)))
    client.party.enter()
    return True


def _resume(client: ClientSession, connection: ClientConnection, earlier: Proposed) -> KeygenView:
    view = KeygenView(earlier.charter, earlier.request)
    if earlier.expires_at_ms <= now().wall_ms:
        view.state = StatusState.ASKED_BEFORE  # the signed proposal has expired, so it cannot be resent
    keep(client.party)
    connection.client.keygen[digest(earlier.exact)] = view
    return view


def _has_ended(view: KeygenView) -> bool:
    return view.wallet is not None or view.state in {StatusState.FAILED, StatusState.REJECTED}


def make_wallet(
    client: ClientSession,
    charter: Charter,
    earlier: Proposed | None,
    timeout_s: int,
    life_s: int,
    *,
    manual: bool = False,
    succeeds: bytes | None = None,
) -> Wallet:
    """Ask the nodes to create the wallet described by `charter`, wait for key generation, and store the wallet.

    Args:
        earlier: a stored proposal to resume, or None to send a new proposal.
        timeout_s: how long this call waits.
        life_s: how long the nodes' owners have to approve a new proposal.
        manual: name the commands that each owner must run in the progress events. Set this unless `assent
            start` and `assent join` are approving and backing up the wallet for the owners.
        succeeds: the id of the wallet that the nodes mark as moved once this one is made.

    Raises:
        Waiting: the wallet is not complete yet. Call again to resume.
        Refused: an owner or the coordinator declined, or the proposal expired.
        Misbehaviour: key generation failed.
    """
    charter_id, roster = digest(encode(charter)), client.party.need_roster()
    states: dict[bytes, KeygenProgressed] = {}
    with client.line() as connection:
        if earlier is not None:
            _resume(client, connection, earlier)
        else:
            _propose(client, connection, charter, life_s, succeeds)
        view = connection.client.keygen[charter_id]

        def has_ended() -> bool:
            for identity, node in view.nodes.items():
                name = roster.name_of(identity)
                commands = _OWNER_COMMANDS.get(node.reach, "") if manual else ""
                if commands and is_channel_wallet(charter):
                    commands += _FOR_CHANNELS.get(node.reach, "")
                commands = commands.format(charter=charter_id.hex()[:16], wallet=charter.name, node=name)
                event = KeygenProgressed(name, node.reach, commands)
                if states.get(identity) != event:
                    states[identity] = event
                    client.progress(event)
            return _has_ended(view)

        ended = connection.wait(has_ended, timeout_s)
        if ended and view.wallet is None:
            connection.send(connection.client.give_up(charter_id, now(), os.urandom(32)))
    if view.wallet is not None:
        keep(client.party)
        return view.wallet
    if not ended:
        raise _waiting(view, list(states.values()), connection.client.trouble)
    raise _failure(view, roster)


def _propose(
    client: ClientSession, connection: ClientConnection, charter: Charter, life_s: int, succeeds: bytes | None
) -> None:
    """Send a proposal once the state store has it. The nodes would decline a new writer's second one of that name."""
    _, step = connection.client.propose(
        charter, now(), os.urandom(32), life_ms=life_s * 1000, succeeds=succeeds
    )
    connection.send(structs.replace(step, send=()))
    keep(client.party)
    connection.send(structs.replace(step, store=()))


def _waiting(view: KeygenView, states: Sequence[KeygenProgressed], connection_fault: str) -> Waiting:
    if not view.nodes:
        reason = f" ({connection_fault})" if connection_fault else ""
        return Waiting(
            f"the coordinator has not answered about this wallet{reason}; check that it runs (`assent run`), "
            "then run this command again",
            code="coordinator-unreachable",
        )
    pending = [event.describe().strip() for event in states if event.state != "acknowledged"]
    codes = f"; {', '.join(view.codes)}" if view.codes else ""
    return Waiting(
        f"the wallet is not finished yet ({'; '.join(pending)}{codes}); run this command again to continue",
        code="keygen-waiting",
    )


def _failure(view: KeygenView, roster: Roster) -> Refused | Misbehaviour:
    codes = ", ".join(view.codes) or "no reason given"
    declined = [roster.name_of(identity) for identity, node in view.nodes.items() if node.reach == "declined"]
    if declined and "keygen-lock" in view.codes:
        return Refused(
            f"no wallet was created: for {', '.join(declined)}, a recovery leaf's lock has passed or is more than "
            "100 years away (keygen-lock); choose another lock, or move without that leaf by --drop-leaf NAME",
            code="keygen-declined",
        )
    if declined:
        return Refused(
            f"no wallet was created: {', '.join(declined)} declined ({codes})", code="keygen-declined"
        )
    if view.state == StatusState.REJECTED:
        return Refused(
            f"the coordinator rejected the proposal as invalid or because too many are open ({codes}); see its log",
            code="keygen-rejected",
        )
    if "keygen-expired" in view.codes:
        return Refused(
            "the proposal expired before every owner approved it (keygen-expired); run this command again",
            code="keygen-expired",
        )
    return Misbehaviour(f"key generation failed ({codes}); run this command again", code="keygen-failed")
