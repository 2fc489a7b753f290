"""Freeze wallets (block all signing for a time) at every node, as a node's owner or as an approver."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from contextlib import suppress

from msgspec import Struct

from assent._client.approver.approver import LOOK_S
from assent.node import Node
from cluster.admin.control.replies import FreezeState
from cluster.admin.control.status_replies import NodeWallet, Receipt
from cluster.admin.facts import all_called, no_wallet
from cluster.devices.approver.person_freezes import FreezeTally, FreezeView
from cluster.errors import ClusterError, PeerError, Waiting
from cluster.process.device_connection import PersonConnection, now
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import covered, is_channel_scheme, meant
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.frozen import ONCE_IN_MS

__all__ = ["ApproverFreeze", "OwnerFreeze", "freeze_as_approver", "freeze_as_owner", "wallets_to_thaw"]

RECEIPTS_S = 15.0
"""Seconds to wait for the nodes to confirm a freeze."""

_POLL_S = 0.2


class ApproverFreeze(Struct, frozen=True):
    """The result of an approver asking all nodes to freeze a wallet (stop signing for it).

    Attributes:
        taken: each node's reply, by node name.
        not_heard_of: the nodes that did not reply.
        stopped: True if fewer than `threshold` nodes are still unfrozen, so that nothing can be signed.
        liars: if `stopped`, how many of the frozen nodes would have to cheat and sign for a spend to
            succeed.
    """

    wallet: str
    threshold: int
    taken: dict[str, Receipt]
    not_heard_of: list[str]
    stopped: bool
    liars: int

    def check(self) -> None:
        """Raise Waiting if enough unfrozen nodes remain to sign."""
        if not self.stopped:
            unfrozen = [
                *self.not_heard_of,
                *(name for name, receipt in self.taken.items() if not receipt.left_ms),
            ]
            raise Waiting(
                f"too few nodes froze the wallet {self.wallet}: {self.threshold} of the others could still sign; "
                "run this command again, "
                f"and ask the owners of {', '.join(unfrozen) or 'the nodes'} to run `assent freeze`",
                code="freeze-incomplete",
            )


class OwnerFreeze(Struct, frozen=True):
    """The result of an owner's freeze.

    Attributes:
        wallets: the wallets that it covers, with channel wallets last.
        troubles: by wallet name, why it was not frozen, or the other nodes were not asked.
        not_frozen: the names of the node's wallets that can still pay.
        approved_sats: by channel wallet, the most that the payments which this node knows to be approved can still
            send, or None if the node does not say.
    """

    wallets: list[NodeWallet]
    troubles: dict[str, ClusterError]
    not_frozen: list[str]
    approved_sats: dict[str, int | None]

    def checked(self) -> FreezeState:
        """Return the first wallet's state. Raise any trouble, except that of a channel wallet that is frozen here."""
        chief = meant("", self.wallets, _facts)
        for wallet in self.wallets:
            if wallet.name in self.troubles and (wallet in chief or not wallet.frozen_by_owner):
                raise self.troubles[wallet.name]
        first = self.wallets[0]
        freezes = first.frozen_by_owner, first.frozen_by, first.frozen_everywhere
        sums = self.approved_sats.values()
        approved_sats = None if None in sums else sum(filter(None, sums))
        return FreezeState(first.name, first.rescue, bool(first.frozen), *freezes, approved_sats)


def freeze_as_owner(node: Node, names: Sequence[str], everywhere_ms: int = 0) -> OwnerFreeze:
    """Freeze the named wallets at `node`, where "" means all. Unless `everywhere_ms` is 0, ask its peers too.

    This waits briefly for their confirmations. Afterwards, `node` keeps asking any peer that has not replied.
    """
    chosen, troubles = _covered(names, node.wallets()), dict[str, ClusterError]()
    unfrozen = [wallet.name for wallet in chosen if not wallet.frozen_by_owner]
    if not unfrozen and not everywhere_ms:
        node.freeze(chosen[0].name)  # the node refuses, since nothing would change
    calls = [(name, 0) for name in unfrozen]
    if everywhere_ms and "" in names:
        # A wallet whose freeze is used up is left out at every node. Naming it gets the node's reason.
        calls += ((wallet.name, everywhere_ms) for wallet in chosen if _is_used_up(wallet))
        calls.append(("", everywhere_ms))
    elif everywhere_ms:
        calls += ((wallet.name, everywhere_ms) for wallet in chosen)
    for name, duration_ms in calls:
        try:
            node.freeze(name, everywhere_ms=duration_ms)
        except ClusterError as error:
            troubles = {wallet.name: error for wallet in _covered([name], chosen)} | troubles
    wallets = _await_receipts(node, {wallet.name for wallet in chosen if everywhere_ms} - troubles.keys())
    not_frozen = [wallet.name for wallet in wallets if not wallet.frozen]
    return OwnerFreeze(_covered(names, wallets), troubles, not_frozen, _approved_sats(node, chosen))


def _approved_sats(node: Node, wallets: Sequence[NodeWallet]) -> dict[str, int | None]:
    names = [wallet.name for wallet in wallets if is_channel_scheme(wallet.scheme)]
    reported: dict[str, int] = {}
    if names:
        with suppress(
            ClusterError
        ):  # a running node of another release takes the freeze, but gives no status
            reported = {member.wallet: member.approved_sats for member in node.status().channels or ()}
    return {name: reported.get(name) for name in names}


def _is_used_up(wallet: NodeWallet) -> bool:
    return wallet.frozen_everywhere is not None and wallet.frozen_everywhere.age_ms < ONCE_IN_MS


def _await_receipts(node: Node, names: set[str]) -> list[NodeWallet]:
    """Return the node's wallets once all peers have answered the freezes of the named ones, or the time is up."""
    deadline = time.monotonic() + RECEIPTS_S
    while True:
        wallets = node.wallets()
        spreads = (wallet.frozen_everywhere for wallet in wallets if wallet.name in names)
        if not any(spread and spread.not_heard_of for spread in spreads) or time.monotonic() >= deadline:
            return wallets
        time.sleep(_POLL_S)


def wallets_to_thaw(node: Node, name: str) -> list[str]:
    """Return the covered wallets that the owner has frozen, or else the first, about which the node says why not."""
    chosen = _covered([name], node.wallets())
    return [wallet.name for wallet in chosen if wallet.frozen_by_owner] or [chosen[0].name]


def _covered(names: Sequence[str], wallets: Sequence[NodeWallet]) -> list[NodeWallet]:
    if chosen := [wallet for name in names for wallet in covered(name, wallets, _facts)]:
        return chosen
    raise no_wallet(names[0])


def _facts(wallet: NodeWallet) -> tuple[str, str]:
    return wallet.name, wallet.scheme


def freeze_as_approver(
    connection: PersonConnection, roster: Roster, names: Sequence[str], duration_ms: int
) -> list[ApproverFreeze]:
    """Ask every node to freeze the named wallets, where "" means all, and wait briefly for the confirmations."""
    if "" in names:
        return _freeze_all(connection, roster, duration_ms)
    wallets = [wallet for name in names for wallet in _find_wallets(connection, name)]
    views = [_ask(connection, wallet, duration_ms) for wallet in wallets]
    connection.wait(lambda: not any(view.missing(roster) for view in views), RECEIPTS_S, any_release=True)
    return [_result(view.tally(wallet), roster) for view, wallet in zip(views, wallets, strict=True)]


def _freeze_all(connection: PersonConnection, roster: Roster, duration_ms: int) -> list[ApproverFreeze]:
    """Send the freeze before anything is fetched, since only the report needs to know the wallets."""
    view = _ask(connection, None, duration_ms)
    wallets = _find_wallets(connection, "")
    connection.wait(lambda: not view.missing(roster), RECEIPTS_S, any_release=True)
    return [_result(view.tally(wallet), roster) for wallet in wallets] or [_result_for_unknown(view, roster)]


def _result_for_unknown(view: FreezeView, roster: Roster) -> ApproverFreeze:
    """Report each node's worst result if this device knows no wallet, and so no threshold."""
    taken = {}
    for node, receipt in view.receipts.items():
        results = (receipt, *(receipt.about(wallet_id) for wallet_id, _, _ in receipt.exceptions))
        worst = min(results, key=lambda result: result.left_ms)
        taken[roster.name_of(node)] = Receipt(worst.code, worst.left_ms)
    silent = sorted(map(roster.name_of, view.missing(roster)))
    stopped = not silent and all(receipt.left_ms for receipt in taken.values())
    return ApproverFreeze("(all)", 1, taken, silent, stopped, int(stopped))


def _ask(connection: PersonConnection, wallet: Wallet | None, duration_ms: int) -> FreezeView:
    view, step = connection.person.freeze(wallet, duration_ms, now(), os.urandom(32))
    connection.send(step)
    return view


def _result(tally: FreezeTally, roster: Roster) -> ApproverFreeze:
    charter = tally.wallet.charter
    taken = {
        roster.name_of(node): Receipt(receipt.code, receipt.left_ms)
        for node, receipt in tally.receipts.items()
    }
    members = [roster.name_of(member.identity) for member in charter.members]
    silent = [member for member in members if member not in taken]
    return ApproverFreeze(charter.name, charter.t, taken, silent, tally.blocks_signing, tally.liars)


def _find_wallets(connection: PersonConnection, name: str) -> list[Wallet]:
    """Return the wallets that `name` covers, among those verified on this device."""
    person = connection.person
    try:
        for _ in connection.rounds():
            if any(wallet.charter.name == name for wallet in person.wallets.values()):
                break  # a freeze is urgent, and a wallet that is already known cannot change
            connection.send(person.look(set(), now(), os.urandom(32)))
            connection.wait(lambda: person.is_loaded, LOOK_S)
    except PeerError:
        if name or not person.members.gate.refused:
            raise
        # A coordinator of another release lists no wallets, but carries the freeze.
        return all_called(name, person.wallets.values()) if person.wallets else []
    if not person.wallets and not person.has_listed:
        raise PeerError(connection.silence, code="coordinator-unreachable")
    return all_called(name, person.wallets.values())
