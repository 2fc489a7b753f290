"""How many nodes must sign a roster link: a majority, or the lower threshold of a wallet that all nodes hold."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.members.epoch import Epoch, with_members
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.changes.members import Link, WalletProof
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.roster import Roster, RosterError
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter, check_charter
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.wallet import Wallet, read_wallet
from frost.reshare import ReshareLink


def majority(roster: Roster) -> int:
    """Return the number of nodes whose signatures make a link count, whatever their wallets."""
    return len(roster.nodes) // 2 + 1


def quorum_of(charter: Charter, roster: Roster) -> int:
    """Return the number of nodes whose signatures make a link count, if it comes with this wallet as proof."""
    is_of_all = {m.identity for m in charter.members} == {node.identity for node in roster.nodes}
    return (
        min(majority(roster), max(2, charter.t))
        if is_of_all and not charter.named_wallets and not is_channel_wallet(charter)
        else majority(roster)
    )


def proof_of(wallet: Wallet, acks: Iterable[bytes]) -> WalletProof:
    """Return the proof of a finished wallet's present members and threshold. `acks` are those of key generation."""
    if wallet.holders is not None:
        return WalletProof(encode(wallet.charter), wallet.holders.link, ())
    return WalletProof(encode(wallet.charter), wallet.recovery_data, tuple(acks))


def counted_signatures(link: Link, parent: Epoch) -> int:
    """Return how many of a link's signers were nodes in its parent epoch."""
    return sum(signed.node in parent.nodes.present for signed in link.signatures)


def is_quorum(link: Link, parent: Epoch, edits: Edits) -> bool:
    """Return True if a link's verified signatures suffice. Raise RosterError if its proof of a wallet is invalid."""
    count, needed = counted_signatures(link, parent), majority(parent.roster)
    # Verifying a wallet is slow, so no single party may cause it.
    if link.wallet is None or count < min(2, needed):
        return count >= needed
    charter = _proven_charter(link.wallet, parent)
    return count >= needed or suffices_with(charter, link, parent, edits)


def suffices_with(charter: Charter, link: Link, parent: Epoch, edits: Edits) -> bool:
    """Return True if a link has enough signatures with this wallet as proof."""
    signers = {member.identity for member in charter.members} & parent.nodes.present.keys()
    needed = quorum_with(charter, parent, edits)
    return needed is not None and sum(signed.node in signers for signed in link.signatures) >= needed


def quorum_with(charter: Charter, parent: Epoch, edits: Edits) -> int | None:
    """Return how many of a wallet's members must sign a change with that wallet as proof, or None if it is no proof.

    Newcomers that never take their shares would raise the majority for good. So a change that removes all nodes
    outside a wallet needs no more signatures than before they joined. Nor does removing some of a wallet's members
    raise the quorum for the others.
    """
    if is_channel_wallet(charter):
        return None  # stored links were judged by this rule
    if any(member.receives_for for member in edits.added):
        return None  # the proof would show the wallet to the receiver
    members = {member.identity for member in charter.members}
    epochs = parent.line() if parent.nodes.present.keys() - members <= set(edits.removed) else (parent,)
    of_all = next((epoch for epoch in epochs if epoch.nodes.present.keys() == members), None)
    return None if of_all is None else quorum_of(charter, of_all.roster)


def _proven_charter(proof: WalletProof, parent: Epoch) -> Charter:
    try:
        charter = decode(proof.charter, Charter)
        check_charter(charter, with_members(parent.first, (), parent.nodes.ever()))
        if _is_acknowledged(charter, proof) if proof.acks else _is_certified(charter, proof):
            return charter
    except (ValueError, KeygenError):
        pass
    raise RosterError("the wallet in the change's link was not acknowledged by its members")


def _is_acknowledged(charter: Charter, proof: WalletProof) -> bool:
    return read_wallet(charter, proof.recovery_data, {}).acknowledged(proof.acks)


def _is_certified(charter: Charter, proof: WalletProof) -> bool:
    link = ReshareLink.read(proof.recovery_data)
    proposal, hostpubkeys = link.transcript.proposal, tuple(member.host_pubkey for member in charter.members)
    return (proposal.t, proposal.hostpubkeys) == (charter.t, hostpubkeys) and link.is_certified()
