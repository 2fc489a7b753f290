"""Freeze a wallet (block all signing for a time) at every node, as a node's owner or as an approver."""

from __future__ import annotations

import os
import time

from msgspec import Struct
from msgspec.structs import replace

from assent._client.approver import LOOK_S
from assent.node import Node
from cluster.admin.facts import no_wallet, several_wallets
from cluster.admin.replies import FreezeState, FrozenEverywhere, NodeWallet, Receipt
from cluster.errors import ClusterError, PeerError, Waiting
from cluster.process.device_connection import PersonConnection, now
from cluster.roster.roster import Roster
from cluster.wallets.channel_wallet import channels_beside, meant
from cluster.wallets.wallet import Wallet

__all__ = [
    "ApproverFreeze",
    "freeze_channel_wallets",
    "freeze_channel_wallets_as_approver",
    "wallets_to_thaw",
    "await_receipts",
    "freeze_as_approver",
    "freeze_everywhere",
]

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
                f"too few nodes froze the wallet: {self.threshold} of the others could still sign; run this command "
                f"again, and ask the owners of {', '.join(unfrozen) or 'the nodes'} to run `assent freeze`",
                code="freeze-incomplete",
            )


def freeze_everywhere(node: Node, wallet: str, duration_ms: int) -> FreezeState:
    """Stop all nodes from signing for a wallet, at the request of the owner of `node`.

    `node` freezes the wallet itself, and asks its peers to freeze it for `duration_ms`. This function waits
    briefly for their confirmations. Afterwards, `node` keeps asking any peer that has not replied.
    """
    reply = node.freeze(wallet, everywhere_ms=duration_ms)
    return replace(reply, frozen_everywhere=await_receipts(node, reply.wallet))


def await_receipts(node: Node, wallet: str) -> FrozenEverywhere:
    """Wait briefly until all peers have answered the freeze that `node` has just asked of them."""
    deadline = time.monotonic() + RECEIPTS_S
    while True:
        [spread] = [known.frozen_everywhere for known in node.wallets() if known.name == wallet]
        assert spread is not None  # set by that freeze
        if not spread.not_heard_of or time.monotonic() >= deadline:
            return spread
        time.sleep(_POLL_S)


def freeze_channel_wallets(node: Node, name: str, everywhere_ms: int) -> dict[str, str]:
    """Freeze the channel wallets too if no wallet is named, since they fund channels without asking.

    Return, by wallet, why the other nodes could not be asked, or "". This does not wait for them.
    """
    troubles = {}
    for wallet in [] if name else channels_beside(name, node.wallets(), _facts):
        troubles[wallet.name] = ""
        if not wallet.frozen_by_owner:
            node.freeze(wallet.name)  # this holds even if the freeze everywhere is used up
        try:
            if everywhere_ms:
                node.freeze(wallet.name, everywhere_ms=everywhere_ms)
        except ClusterError as error:
            troubles[wallet.name] = str(error)
    return troubles


def wallets_to_thaw(node: Node, name: str) -> list[str]:
    """Return the wallet that `name` means and, if it is empty, the frozen channel wallets. Raise as the node would."""
    wallets = node.wallets()
    chosen = meant(name, wallets, _facts)
    if len(chosen) != 1:
        raise several_wallets([wallet.name for wallet in chosen]) if chosen else no_wallet(name)
    frozen = [
        wallet for wallet in (*chosen, *channels_beside(name, wallets, _facts)) if wallet.frozen_by_owner
    ]
    return [wallet.name for wallet in frozen or chosen]


def _facts(wallet: NodeWallet) -> tuple[str, str]:
    return wallet.name, wallet.scheme


def freeze_channel_wallets_as_approver(
    connection: PersonConnection, roster: Roster, name: str, duration_ms: int
) -> list[ApproverFreeze]:
    """Freeze the channel wallets too if no wallet is named. Call `freeze_as_approver` first, which loads them."""
    charters = [wallet.charter for wallet in connection.person.wallets.values()]
    beside = channels_beside(name, charters, lambda charter: (charter.name, charter.spec))
    return [freeze_as_approver(connection, roster, charter.name, duration_ms) for charter in beside]


def freeze_as_approver(
    connection: PersonConnection, roster: Roster, name: str, duration_ms: int
) -> ApproverFreeze:
    """Send a signed freeze request to every node of a wallet, and wait briefly for the nodes to confirm it."""
    wallet = _find_wallet(connection, name)
    view, step = connection.person.freeze(wallet, duration_ms, now(), os.urandom(32))
    connection.send(step)
    connection.wait(lambda: view.answered, RECEIPTS_S)
    taken = {
        roster.name_of(node): Receipt(receipt.code, receipt.left_ms)
        for node, receipt in view.receipts.items()
    }
    members = [roster.name_of(member.identity) for member in wallet.charter.members]
    silent = [member for member in members if member not in taken]
    return ApproverFreeze(
        wallet.charter.name, wallet.charter.t, taken, silent, view.blocks_signing, view.liars
    )


def _find_wallet(connection: PersonConnection, name: str) -> Wallet:
    """Return the wallet called `name`, or the only wallet if `name` is empty, among those verified on this device."""
    person = connection.person

    def matches() -> list[Wallet]:
        return meant(name, person.wallets.values(), lambda wallet: (wallet.charter.name, wallet.charter.spec))

    for _ in connection.rounds():
        if name and matches():
            break  # a freeze is urgent, and a wallet that is already known cannot change
        connection.send(person.look(set(), now(), os.urandom(32)))
        connection.wait(lambda: person.is_loaded, LOOK_S)
    wallets = matches()
    if not person.wallets and not person.has_listed:
        raise PeerError(connection.silence, code="coordinator-unreachable")
    if not wallets:
        raise no_wallet(name)
    if len(wallets) > 1:
        raise several_wallets(sorted(wallet.charter.name for wallet in wallets))
    return wallets[0]
