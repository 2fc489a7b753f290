"""Turns the arguments of `assent member add --as node` and `replace NODE` into the places that are offered.

As in the ready set-ups, each computer gets a client. A replaced device's client and coordinator are replaced with it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from assent._device.members.devices import node_named
from assent._device.members.node_changes import Cluster
from assent._device.members.phone_move import policy_for_move
from assent._device.members.reviewing import phones_of
from assent._device.members.sent_policies import own_policies
from assent._device.members.starting_policies import Choice, PolicySource
from assent._device.members.vacancies import check_names, listen_endpoint
from assent._device.members.voters import NodeVoter, Voter
from assent._device.renewal.renewal import check_renewable
from cluster.admin.members.member_checks import member_named
from cluster.errors import UsageError
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Place
from cluster.features.pairing.protocol.plan import client_name
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Member
from cluster.protocol.roster.roster import NodeEntry
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.origin import Origin
from cluster.signer.judge.profiles import Texts

__all__ = ["NodeOptions", "Offer", "node_addition", "node_replacement", "renewed_node"]


@dataclass(frozen=True, slots=True)
class NodeOptions:
    """The arguments that adding and replacing share. `t` is the new threshold, or 0 to keep it.

    Without `has_client` the newcomers are phones or air-gapped signers, which run nothing but a node.
    """

    t: int = 0
    policy: Texts | None = None
    listen: str = ""
    has_client: bool = True
    is_air_gapped: bool = False

    @property
    def is_phone(self) -> bool:
        """True if the newcomers are phones."""
        return not (self.has_client or self.is_air_gapped)


@dataclass(frozen=True, slots=True)
class Offer:
    """A change of nodes, and where each new node's policies come from, by name."""

    vacancy: NodeVacancy
    choices: dict[str, Choice]


def node_addition(voter: Voter, names: Sequence[str], options: NodeOptions) -> Offer:
    """Return the offer of a further node for each name. Raise UsageError if the arguments do not fit."""
    check_names(*names)
    listen_endpoint(options.listen, is_needed=False)
    cluster = Cluster.at(voter)
    roster_store, origins = cluster.roster_store, cluster.dealable({}, "node-not-addable")
    if roster_store.charters and not origins:
        raise UsageError(
            "no wallet here can get new shares, so a new node would hold none; create a wallet on all the devices "
            "with `assent start`, and pay the coins to it",
            code="node-not-addable",
        )
    cluster.check_trusted(origins)
    source = _source(voter, roster_store, options)
    choices = {name: source.choose(name, None, options.policy) for name in names}
    places = tuple(
        Place((Seat("node", name, (name,)), *_new_client(roster_store, name, options)), choice.policies)
        for name, choice in choices.items()
    )
    return Offer(NodeVacancy(places, origins, t=options.t), choices)


def node_replacement(
    voter: Voter,
    names: Sequence[str],
    way: Exit,
    options: NodeOptions,
    *,
    successor: str = "",
    renewed: NodeEntry | None = None,
    own_coordinator: bytes = b"",
    works: bool = False,
) -> Offer:
    """Return the offer of a successor for each of these nodes, which have left in this `way`.

    `renewed` is the voter's own node, if that takes a new seed phrase in the same change. So do its client, and
    the coordinator on its device, whose identity key is `own_coordinator`. A retired node must be one that `works`.
    """
    cluster = Cluster.at(voter)
    roster_store, old = cluster.roster_store, _nodes_named(cluster, names, way, works=works)
    if successor and len(old) != 1:
        raise UsageError("--with names the successor of one other node", code="conflicting-options")
    check_names(*filter(None, [successor]))
    beside = {node.name: _companions(cluster, node, way) for node in old}
    hosts = [name for name, parties in beside.items() if any(m.kind == "coordinator" for m in parties)]
    if len(hosts) > 1 or (hosts and not options.has_client):
        raise UsageError(
            f"{hosts[0]} runs a coordinator, which this newcomer cannot take over; replace that first, with "
            f"`assent member replace {' '.join(m.name for m in beside[hosts[0]])} --listen HOST:PORT`",
            code="conflicting-options",
        )
    endpoint = listen_endpoint(options.listen, is_needed=bool(hosts))
    phones = phones_of(voter) if way is Exit.RETIRED and options.is_phone else ()
    moving = [node.identity for node in old if node.name in phones]
    source = _source(voter, roster_store, options, moving)
    choices, places = {}, []
    for node in old:
        name, parties = successor or node.name, beside[node.name] if options.has_client else []
        if node.identity in moving:
            choices[name] = policy_for_move(source, roster_store, name, node, options.policy)
        else:
            choices[name] = source.choose(name, node, options.policy)
        clients = () if any(m.kind == "client" for m in parties) else _new_client(roster_store, name, options)
        seats = (_node_seat(node, name), *clients, *(_seat(member, endpoint) for member in parties))
        places.append(Place(seats, choices[name].policies))
    leaving = {node.identity: way for node in old}
    removed = [member.identity for parties in beside.values() for member in parties]
    own = None
    if renewed is not None:
        own = _own_place(voter, cluster, renewed, own_coordinator)
        choices[renewed.name] = Choice(own.policies, "its present policy")
        leaving[renewed.identity] = Exit.RENEWED
        removed += [seat.replaces for seat in own.seats[1:] if seat.replaces]
    origins = cluster.dealable(leaving, "node-not-replaceable")
    if not options.has_client:
        origins = _without_channel_wallets(roster_store, origins)
    vacancy = NodeVacancy(tuple(places), origins, leaving, options.t, tuple(removed), own=own)
    return Offer(vacancy, choices)


def renewed_node(datadir: DataDir, roster_store: RosterStore, names: Sequence[str]) -> NodeEntry:
    """Return this device's node for --new-words. Raise an error unless it is named, and free to take new words."""
    node = roster_store.history.current.nodes.present.get(roster_store.me)
    if node is None or node.name not in names:
        raise UsageError(
            "--new-words gives a new seed phrase to the node or client on which it is run; run it there, with its name",
            code="node-not-replaceable",
        )
    check_renewable(datadir)
    return node


def _without_channel_wallets(roster_store: RosterStore, origins: tuple[Origin, ...]) -> tuple[Origin, ...]:
    """Leave out the wallets of which a phone or an air-gapped signer can be no member."""
    barred = {charter.wallet_id for charter in roster_store.charters.values() if is_channel_wallet(charter)}
    return tuple(origin for origin in origins if origin.wallet_id not in barred)


def _companions(cluster: Cluster, node: NodeEntry, way: Exit) -> list[Member]:
    return sorted(cluster.companions(node.identity, way), key=lambda member: member.kind)


def _nodes_named(cluster: Cluster, names: Sequence[str], way: Exit, *, works: bool) -> list[NodeEntry]:
    nodes = []
    for name in dict.fromkeys(names):
        if (node := node_named(cluster.roster_store, name)) is None:
            raise UsageError(
                f"{member_named(cluster.shown, name).name} is no node; a node's own client and coordinator are "
                "replaced with it, and any other member in a separate change",
                code="conflicting-options",
            )
        if way is Exit.RETIRED and not works:
            raise UsageError(
                f"say what happened to {name}: give --lost if nobody else can use it, and otherwise --stolen; "
                "give --retire if it still works",
                code="node-not-replaceable",
            )
        if node.identity == cluster.roster_store.me and way >= Exit.LOST:
            raise UsageError(
                f"{name} is this node; report its loss or theft on another device, or give --new-words",
                code="own-node",
            )
        nodes.append(node)
    return nodes


def _own_place(voter: Voter, cluster: Cluster, node: NodeEntry, coordinator: bytes) -> Place:
    assert isinstance(voter, NodeVoter)  # only a node has a seed phrase to renew
    policies = own_policies(voter.node, cluster.roster_store)
    if not policies:
        raise UsageError("this node has no policy to keep; run `assent policy set` first", code="no-policy")
    parties = (
        m for m in _companions(cluster, node, Exit.RENEWED) if m.kind == "client" or m.identity == coordinator
    )
    return Place((_node_seat(node, node.name), *(_seat(m, m.endpoint) for m in parties)), policies)


def _source(
    voter: Voter, roster_store: RosterStore, options: NodeOptions, working: Sequence[bytes] = ()
) -> PolicySource:
    node = voter.node if isinstance(voter, NodeVoter) else None
    return PolicySource(
        node,
        roster_store,
        is_air_gapped=options.is_air_gapped,
        is_computer=options.has_client,
        working=working,
    )


def _node_seat(predecessor: NodeEntry, name: str) -> Seat:
    return Seat("node", name, (predecessor.role,), replaces=predecessor.identity)


def _seat(member: Member, endpoint: str) -> Seat:
    return Seat(member.kind, member.name, (), member.person, member.endpoint and endpoint, member.identity)


def _new_client(roster_store: RosterStore, node: str, options: NodeOptions) -> tuple[Seat, ...]:
    current = roster_store.history.current
    taken = {party.name for party in (*current.members.values(), *current.former.values())}
    is_offered = options.has_client and client_name(node) not in taken
    return (Seat("client", client_name(node)),) if is_offered else ()
