"""Derives the roster that a device obeys from its links and its wallets.

A quorum of nodes must not gain power over a wallet that needs more of them. So a newcomer counts in a wallet only
once t of its members have signed, and a removed party stays in it until t nodes have. A removed node also stays
while the wallet would be left with fewer than t, and one that retires with a successor signs until the
new shares count.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.members.epoch import Epoch, with_members
from cluster.protocol.members.history import History
from cluster.protocol.members.nodes import Exit, Nodes
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.members.statements import Edits, Member
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.members import SharesKept
from cluster.protocol.roster.roster import (
    ClientEntry,
    Entry,
    LaterRoster,
    NodeEntry,
    PersonEntry,
    Reachable,
    ReceiverEntry,
    Roster,
    digest,
)
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import charter_with


def chain_of(history: History, first: Charter) -> ShareChain | None:
    """Return the chain of the wallet with this first charter, or None if no change has named it."""
    chains = (chain for chain in history.shares.values() if chain.origin.describes(first))
    # A proposer can invent a key with the same members, but only t of them can give it a link.
    return max(chains, key=lambda chain: chain.current.rank if chain.links else (0, b""), default=None)


def current_charter(history: History, first: Charter) -> Charter:
    """Return a wallet's charter with the members and threshold of the share epoch that counts."""
    chain = chain_of(history, first)
    return (
        first if chain is None or chain.current.parent is None else charter_with(first, chain.current.holders)
    )


@dataclass(frozen=True, slots=True)
class _Signers:
    """Whose signatures count in one wallet. `sharings` has its holders and threshold in each epoch, newest first.

    t holders of any epoch suffice, since they have the key.
    """

    sharings: tuple[tuple[frozenset[bytes], int], ...]
    admitted: frozenset[bytes]
    nodes: Nodes

    @classmethod
    def of(cls, history: History, first: Charter) -> _Signers:
        chain = chain_of(history, first)
        sharings = ((frozenset(member.identity for member in first.members), min(first.t, first.n)),)
        later = () if chain is None else (epoch.target for epoch in chain.current.line() if epoch.parent)
        holders = cls(
            (*((frozenset(target.holders), target.t) for target in later), *sharings),
            frozenset(),
            history.current.nodes,
        )
        admitted = {node.identity for node in history.first.nodes}.union(
            *(keys for keys, _ in holders.sharings)
        )
        for epoch in history.current.line():
            if epoch.edits.nodes and not holders.missing_to_add(history.signers(epoch.proposal_id)):
                admitted.update(new.entry.identity for new in epoch.edits.nodes)
        return cls(holders.sharings, frozenset(admitted), holders.nodes)

    def missing_to_add(self, signers: frozenset[bytes]) -> int:
        return min(max(0, t - len(signers & holders)) for holders, t in self.sharings)

    def missing_to_remove(self, signers: frozenset[bytes]) -> int:
        missing, later = [], frozenset[bytes]()
        for holders, t in self.sharings:
            # An earlier, lower threshold gives no power to the nodes that came with a later one.
            counted = (signers & self.admitted) - (later - holders)
            # A node and its successor are one seat, and the successor may have repeated its signature.
            missing.append(max(0, t - len(set(map(self.nodes.last_in_seat, counted)))))
            later |= holders
        return min(missing)


def missing_signatures(
    history: History, proposal_id: bytes, edits: Edits, first: Charter, removed_before: Collection[bytes]
) -> int:
    """Return how many more nodes must sign a change before all of it applies to the wallet of this first charter.

    The parties in `removed_before` had left when the wallet was made, so it waits for nothing about them.
    """
    return missing_among(history, history.signers(proposal_id), edits, first, removed_before)


def missing_among(
    history: History,
    signers: frozenset[bytes],
    edits: Edits,
    first: Charter,
    removed_before: Collection[bytes],
) -> int:
    """Return what `missing_signatures` would, if exactly these nodes had signed."""
    wallet = _Signers.of(history, first)
    has_new_node = any(new.entry.identity not in wallet.admitted | history.removed for new in edits.nodes)
    known = {**history.current.former, **history.current.members}
    added = (it for it in edits.added if it.identity not in removed_before and _concerns(it, first))
    if has_new_node or any(member.kind != "coordinator" for member in added):
        return wallet.missing_to_add(signers)
    removed = {key for key in edits.removed if key not in known or _concerns(known[key], first)}
    return wallet.missing_to_remove(signers) if removed.difference(removed_before) else 0


def _concerns(member: Member, first: Charter) -> bool:
    """Return False for a receiver, unless this is the channel wallet that its link names."""
    named = member.receives_for
    return named is None or (is_channel_wallet(first) and named == (first.name, digest(encode(first))))


def effective_roster(
    history: History,
    charters: Collection[Charter],
    me: bytes,
    removed_before: Mapping[bytes, Collection[bytes]] | None = None,
    kept: Mapping[bytes, SharesKept] | None = None,
) -> Roster:
    """Return the roster for the device with the identity key `me`, which holds the wallets of these first charters.

    The device's own entry is kept even after its removal, so that it can still open its data. `removed_before`
    has, by wallet id, the keys that had been removed when the wallet was made. `kept` has the share epochs that
    the logs of channel wallets have reached.
    """
    if not history.links:
        return history.first
    counted = {
        c.wallet_id: _parties_of(history, c, (removed_before or {}).get(c.wallet_id, ())) for c in charters
    }
    kept = kept or {}
    following = {
        chain: kept[key] for chain in history.shares.values() if (key := chain.origin.wallet_id) in kept
    }
    for chain, reached in following.items():
        counted.get(reached.wallet_id, set()).update(_handing_over(history, chain, reached))
    retiring = frozenset(
        (c.wallet_id, key) for c in charters for key in _retiring(history, c) - counted[c.wallet_id]
    )
    shares = (
        chain.epoch_for(me, following[chain].epoch if chain in following else None)
        for chain in history.shares.values()
    )
    return replace(
        _roster_of(history, counted, retiring, me),
        shares=tuple(epoch.holders for epoch in shares if epoch.parent is not None),
        newest_shares=tuple(chain.current.holders for chain in following if chain.current.parent),
        final_shares=tuple(chain.final.holders for chain in following if chain.final.parent),
    )


def _roster_of(
    history: History, counted: Mapping[bytes, set[bytes]], retiring: frozenset[tuple[bytes, bytes]], me: bytes
) -> LaterRoster:
    """Return the roster without shares. `counted` has each wallet's parties, and `retiring` its further signers."""
    current = history.current
    ever = {key: m for epoch in history.epochs.values() for key, m in epoch.members.items()}
    ever |= {**current.former, **current.members}  # a rival may give the same key another kind or other roles
    keys = ({*current.members, *current.nodes.present} - history.removed).union(*counted.values())
    if not any(ever[key].kind == "coordinator" for key in keys & ever.keys()):  # rivals have each removed one
        keys |= {key for key, member in current.members.items() if member.kind == "coordinator"}
    keys |= {me} & {*ever, *history.nodes}
    only_signing = frozenset(key for _, key in retiring) - keys
    keys |= only_signing
    # A successor comes before a predecessor that a wallet still keeps, since both may have one name.
    members = [member for key, member in (dict(current.members) | ever).items() if key in keys]
    nodes = {**current.nodes.present, **history.nodes, **current.nodes.present}
    plain = with_members(history.first, members, (node for key, node in nodes.items() if key in keys))
    # A receiver's entry has its wallet. If it were listed here too, every new wallet would change the roster.
    of_all = keys - {member.identity for member in members if member.receives_for}
    outside = frozenset((wallet_id, key) for wallet_id, inside in counted.items() for key in of_all - inside)
    return LaterRoster(
        plain.version,
        plain.network,
        plain.cluster_id,
        current.number,
        plain.nodes,
        plain.coordinators,
        plain.clients,
        plain.people,
        first=history.first,
        viewers=tuple(viewer_entry(member, counted) for member in members if member.kind == "viewer"),
        former=tuple(nodes.get(key) or _former(ever[key]) for key in sorted(history.removed)),
        excluded=outside - retiring,
        leaving=tuple(node for node in _leaving(history) if node.identity not in keys),
        retiring=retiring,
        only_signing=only_signing,
    )


def viewer_entry(member: Member, counted: Mapping[bytes, set[bytes]]) -> Reachable:
    """Return the entry of a viewer or receiver. `counted` has the parties of each wallet, by its id."""
    if member.receives_for is None:
        return Reachable(member.name, member.identity, member.transport)
    wallet_id = next((key for key, parties in counted.items() if member.identity in parties), None)
    return ReceiverEntry(member.name, member.identity, member.transport, *member.receives_for, wallet_id)


def _retiring(history: History, first: Charter) -> set[bytes]:
    """Return the holders that were replaced while they work, and whose successors have no share of this wallet yet."""
    chain = chain_of(history, first)
    if chain is None or (target := history.current.targets.get(chain.origin.key_id)) is None:
        return set()
    seat_of = history.current.nodes.last_in_seat
    retiring = {
        key for key in chain.current.target.holders if key in target.exits and seat_of(key) in target.holders
    }
    # A node that has been out never comes back, whether by a rival or by a later change that names the wallet.
    retiring.difference_update(*(shares.target.exits for shares in chain.epochs.values()))
    for edits in (epoch.edits for epoch in history.epochs.values()):
        is_named = any(wallet.origin == chain.origin for wallet in edits.wallets)
        replaced = {new.replaces for new in edits.nodes if is_named}
        retiring -= {
            key
            for key in edits.removed
            if key not in replaced or Exit.in_edits(edits, key) is not Exit.RETIRED
        }
    return retiring


def _handing_over(history: History, chain: ShareChain, reached: SharesKept) -> set[bytes]:
    """Return the retired nodes that stay in a channel wallet, because its log has not resumed without them."""
    target = history.current.targets.get(chain.origin.key_id)
    epoch_id = reached.epoch if reached.retiring is None else reached.retiring
    epoch = chain.epochs.get(epoch_id or chain.origin.key_id)
    if epoch is None or target is None:
        return set()
    barred = {key for each in history.epochs.values() for key in (*each.edits.lost, *each.edits.stolen)}
    return {key for key in epoch.target.holders if target.exits.get(key) is Exit.RETIRED} - barred


def _leaving(history: History) -> Iterator[NodeEntry]:
    """Yield the removed nodes that still work, and that an unfinished resharing may need."""
    awaited: set[bytes] = set()
    for key_id, target in history.current.targets.items():
        chain = history.shares[key_id]
        if chain.current is not chain.final or not chain.has_reached(target):
            awaited.update(
                chain.current.target.holders, chain.final.target.holders, chain.awaited(chain.current)
            )
    barred = {key for epoch in history.epochs.values() for key in (*epoch.edits.lost, *epoch.edits.stolen)}
    for key, departure in history.current.nodes.departed.items():
        if key in awaited and key not in barred:
            yield departure.entry


def _former(member: Member) -> Entry:
    if member.kind == "person":
        return PersonEntry(member.name, member.identity, member.transport, member.roles)
    if member.kind == "client":
        return ClientEntry(member.name, member.identity, member.transport, member.person)
    return Entry(member.name, member.identity)


def _parties_of(history: History, first: Charter, removed_before: Collection[bytes]) -> set[bytes]:
    """Return the nodes and other parties that count in a wallet."""
    wallet = _Signers.of(history, first)
    known = {**history.current.former, **history.current.members}
    members = {key for key in _members_of(history, wallet) if _concerns(known[key], first)}
    return (members | _nodes_of(history, wallet)).difference(removed_before)


def _nodes_of(history: History, wallet: _Signers) -> set[bytes]:
    holders, t = wallet.sharings[0]
    dealt_out = frozenset().union(*(keys for keys, _ in wallet.sharings)) - holders
    inside = set(wallet.admitted) - (dealt_out & history.removed)
    for epoch in sorted(history.epochs.values(), key=lambda epoch: epoch.rank):
        edits = epoch.edits
        for _, key in sorted((-Exit.in_edits(edits, key), key) for key in edits.removed if key in inside):
            signers = _signers_without(key, history, epoch)
            if not wallet.missing_to_remove(signers) and len((inside & holders) - {key}) >= t:
                inside.remove(key)
    return inside


def _signers_without(key: bytes, history: History, removal: Epoch) -> frozenset[bytes]:
    """Return the signers of a node's removal that show that a wallet can do without it.

    That leaves out the node, and also its successors and the change's newcomers, which may sign by themselves.
    """
    seat_of, signers = history.current.nodes.last_in_seat, history.signers(removal.proposal_id)
    seats = set(map(seat_of, (key, *(new.entry.identity for new in removal.edits.nodes))))
    earlier = (removal.parent or removal).nodes.present
    return frozenset(node for node in signers - {key} if node in earlier or seat_of(node) not in seats)


def _members_of(history: History, wallet: _Signers) -> set[bytes]:
    known = {**history.current.former, **history.current.members}
    admitted = dict(known)
    for epoch in history.current.line():
        if wallet.missing_to_add(history.signers(epoch.proposal_id)):
            for member in epoch.edits.added:
                if member.kind != "coordinator":
                    del admitted[member.identity]
    # A client has the roles of its owner, so it waits until the wallet has admitted that approver.
    owners = {"", *(member.name for member in admitted.values() if member.kind == "person")}
    inside = {key for key, member in admitted.items() if member.person in owners}
    for member in admitted.values():
        if member.kind != "coordinator":  # a coordinator is admitted without the wallet's signatures
            inside.difference_update(_predecessors(member, known))
    for epoch in history.epochs.values():
        if not wallet.missing_to_remove(history.signers(epoch.proposal_id)):
            inside.difference_update(epoch.edits.removed)
    return inside


def _predecessors(member: Member, known: Mapping[bytes, Member]) -> Iterator[bytes]:
    """Yield the keys of all who held a member's seat before it, so that one seat never has two holders."""
    while member.replaces is not None:
        member = known[member.replaces]
        yield member.identity
