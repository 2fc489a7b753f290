"""Members see who has answered a request, and a client sees what the others pay. Nothing forged is shown."""

from __future__ import annotations

from collections.abc import Container

import pytest
from msgspec.structs import replace
from worlds.other_release import greet_as
from worlds.spends import payment
from worlds.world import ScriptedJudge, World

from assent._client.signing.verdicts import Verdicts
from cluster.coordinator.signing import activity
from cluster.devices.client_views import SigningView
from cluster.devices.queries.activity import ActivitySearch, OwnRequestSearch, read_activity
from cluster.protocol.board.votes import Votes
from cluster.protocol.messages.codec import seal_message, stored_message
from cluster.protocol.messages.kinds import Decision, Kind, SignedMessage
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.signer.node.owner_commands import Answer


class Office(World):
    """Two clients, two approvers and three nodes that ask their owners."""

    clients = ("client", "other")

    def __init__(self) -> None:
        decisions = {None: Decision.ASK, True: Decision.APPROVE, False: Decision.REFUSE}
        super().__init__(
            judges=lambda name: ScriptedJudge(name, lambda _, said: decisions[said]),
            people={"ann": ("treasurer",), "ben": ("treasurer",)},
        )
        self.wallet = self.make_wallet()

    def ask(self, label: str = "rent", *approving: str) -> SigningView:
        view = self.request(self.wallet, payment(self.wallet, label=label))
        self.run(ms=1_500)
        for name in approving:
            self.answer(name, Answer(view.subject.request_id, True))
        self.run(ms=500)
        return view

    def search(self, name: str = "other") -> ActivitySearch:
        search, step = self.seats[name].machine.look_at_activity(
            self.wallet.wallet_id, self.now, self.entropy()
        )
        self.perform(name, step)
        assert self.run(lambda: not search.awaited, ms=5_000)
        return search

    def read(self, entries: list[ActivityEntry]) -> dict[bytes, bytes | None]:
        listed = read_activity(entries, self.wallet, self.roster, self.now.wall_ms)
        return {item.subject.request_id: item.transaction for item in listed}

    def decisions_at(self, name: str, view: SigningView) -> dict[str, str]:
        node = self.node(name)
        return decisions(node.signing.votes(node.ticket(view.subject.request_id), self.now.wall_ms), self)

    def signed_as(self, name: str, signed: SignedMessage) -> SignedMessage:
        message, identity = stored_message(signed), self.seats[name].identity
        return seal_message(replace(message.header, sender=identity.public), message.body, identity)


def decisions(votes: Votes, world: World) -> dict[str, str]:
    return {name: verdict.decision.name for name, verdict in votes.verdicts(world.now.wall_ms).items()}


def test_a_node_sees_the_other_verdicts_also_after_a_restart_or_an_outage() -> None:
    world = Office()
    view = world.ask("rent", "node0")
    assert world.decisions_at("node2", view) == {"node0": "APPROVE", "node1": "ASK", "node2": "ASK"}
    world.restart("node2")
    world.run(ms=3_000)
    assert world.decisions_at("node2", view)["node0"] == "APPROVE"
    world.hook = lambda envelope: [] if "node2" in {envelope.sender, envelope.addressee} else [envelope]
    world.answer("node1", Answer(view.subject.request_id, False))
    world.run(ms=10_000)
    world.hook = lambda envelope: [envelope]
    world.run(ms=6_000)
    assert world.decisions_at("node2", view)["node1"] == "REFUSE"


def test_the_client_the_nodes_and_other_approvers_see_a_reply() -> None:
    world = Office()
    view = world.ask()
    request_id, ben = view.subject.request_id, world.person("ben")
    world.perform("ben", ben.look(None, world.now, world.entropy()))
    world.says("ann", request_id, True)
    world.run(ms=500)
    world.perform("ben", ben.look(None, world.now, world.entropy()))
    world.run(ms=100)
    node = world.node("node1")
    at_node = node.signing.votes(node.ticket(request_id), world.now.wall_ms)
    assert [votes.replies() for votes in (view.votes, ben.views[request_id].votes, at_node)] == [
        {"ann": True}
    ] * 3
    world.restart("coord")
    world.says("ann", request_id, False)
    world.run(ms=5_000)
    assert view.votes.replies() == {"ann": False}


def test_a_resumed_request_has_the_replies_with_its_first_status() -> None:
    world = Office()
    asked = world.ask().asked
    world.says("ann", asked.subject.request_id, True)
    world.run(ms=1_000)
    world.restart("client")
    view = world.client.signing[asked.subject.request_id] = SigningView(asked)
    assert world.run(lambda: bool(view.nodes))
    assert view.votes.replies() == {"ann": True}


@pytest.mark.parametrize("yes", [True, False])
def test_the_client_has_a_reply_before_any_node_can_act_on_it(yes: bool) -> None:
    world, sent = Office(), []
    view = world.ask()
    world.hook = lambda envelope: [sent.append((envelope.kind, envelope.addressee)) or envelope]
    world.says("ann", view.subject.request_id, yes)
    assert world.run(lambda: view.votes.replies() == {"ann": yes})
    to_nodes = [(kind, name) for kind in (Kind.PERSON_RELAY, Kind.BOARD) for name in world.node_names]
    assert sent.index((Kind.ACTIVITY, "client")) < min(sent.index(it) for it in to_nodes if it in sent)


def test_a_client_that_returns_after_the_signature_gets_the_replies_with_it() -> None:
    world = Office()
    asked = world.ask("rent", "node0").asked
    world.restart("client")
    world.says("ann", asked.subject.request_id, True)
    world.run(ms=500)
    world.answer("node1", Answer(asked.subject.request_id, True))
    world.run(ms=2_000)
    view = world.client.signing[asked.subject.request_id] = SigningView(asked)
    assert world.run(lambda: view.final is not None)
    assert view.votes.replies() == {"ann": True}


def test_a_payment_that_nobody_holds_up_costs_no_activity() -> None:
    world, kinds = World(), set()
    wallet = world.make_wallet()
    world.hook = lambda envelope: [kinds.add(envelope.kind) or envelope]
    view = world.request(wallet, payment(wallet))
    world.run(ms=2_000)
    assert view.final is not None
    assert max(kinds) < Kind.INSTRUCTION


def test_a_client_lists_the_open_and_signed_requests_of_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(activity, "MAX_ENTRIES", 1)
    world = Office()
    waiting, signed, withdrawn = world.ask("a"), world.ask("b", "node0", "node1"), world.ask("c")
    ids = [withdrawn.subject.request_id]
    world.perform(
        "client", world.client.close_requests(world.wallet.wallet_id, ids, world.now, world.entropy())
    )
    world.run(ms=100)
    world.restart("coord")
    search = world.search()
    assert (len(search.entries), len(search.complete)) == (2, 1)
    assert world.read(search.entries) == {
        waiting.subject.request_id: None,
        signed.subject.request_id: signed.final.tx,
    }
    assert world.search("client").entries == []
    world.advance(24 * 3_600_000)
    assert list(world.read(search.entries)) == [signed.subject.request_id]


def own_search(world: Office, lost: Container[bytes]) -> OwnRequestSearch:
    search, step = world.client.look_for_own_requests(
        world.wallet.wallet_id, lost.__contains__, world.now, world.entropy()
    )
    world.perform("client", step)
    assert world.run(lambda: not search.awaited, ms=5_000)
    return search


def test_a_client_gets_its_own_requests_until_a_page_has_none_that_it_lacks(monkeypatch) -> None:
    monkeypatch.setattr(activity, "OWN_ENTRIES", 1)
    world = Office()
    world.ask("a"), world.ask("b")
    backup_ms = world.now.wall_ms
    lost = [view.subject.request_id for view in (world.ask("c", "node0", "node1"), world.ask("d"))]
    world.restart("coord")
    search = own_search(world, lost)
    assert (list(world.read(search.entries)), search.pages) == (lost[::-1], 3)
    assert backup_ms <= search.seen_ms[lost[0]] < search.seen_ms[lost[1]]
    assert own_search(world, ()).pages == 1


def test_only_a_clients_newest_signed_requests_are_kept(monkeypatch) -> None:
    monkeypatch.setattr("cluster.protocol.requests.recent.MAX_SIGNED", 1)
    world = Office()
    ids = [world.ask(label, "node0", "node1").subject.request_id for label in "ab"]
    kept = world.node("node0").signing.tickets.recently_signed.of(world.wallet.wallet_id)
    assert [item.request_id for item in kept] == list(own_search(world, ids).seen_ms) == ids[1:]


def test_forged_entries_are_dropped() -> None:
    world = Office()
    world.ask("a", "node0", "node1"), world.ask("b", "node0", "node1")
    first, second = world.search().entries
    forged = [
        replace(first, final=second.final),
        replace(first, request=second.request),
        replace(first, request=None),
        replace(first, request=SignedMessage(first.request.letter, bytes(64))),
        replace(first, request=SignedMessage(b"\xc1", bytes(64))),
        *(replace(first, request=world.signed_as(name, first.request)) for name in ("coord", "other")),
    ]
    assert world.read(forged) == {}
    assert list(world.read([*forged, first, first])) == [first.request_id]


def test_forged_misplaced_and_outdated_votes_are_dropped() -> None:
    world = Office()
    view, other = world.ask("a"), world.ask("b", "node1")
    world.says("ann", view.subject.request_id, True)
    world.says("ben", other.subject.request_id, True)
    world.run(ms=500)
    before = {entry.request_id: entry for entry in world.search().entries}
    world.answer("node0", Answer(view.subject.request_id, True))
    world.says("ann", view.subject.request_id, False)
    world.run(ms=500)
    new = next(entry for entry in world.search().entries if entry.request_id == view.subject.request_id)
    forged = replace(
        new,
        verdicts=(world.signed_as("coord", new.verdicts[0]),),
        replies=(world.signed_as("coord", new.replies[0]),),
    )
    votes = Votes()
    for entry in (new, *before.values(), forged):
        votes.add(entry, view.subject, world.roster, world.now.wall_ms)
    assert decisions(votes, world) == {"node0": "APPROVE", "node1": "ASK", "node2": "ASK"}
    assert votes.replies() == {"ann": False}
    world.advance(16 * 60_000)
    assert "node0" not in decisions(votes, world)


def test_a_coordinator_of_another_release_is_not_asked() -> None:
    world = Office()
    greet_as(world, "coord")
    world.restart("other")
    search = world.search()
    assert (len(search.refused), search.complete) == (1, set())


def test_a_clients_verdicts_include_the_approvers_replies() -> None:
    world = Office()
    view, verdicts = world.ask(), Verdicts(world.roster)
    world.says("ann", view.subject.request_id, True)
    world.says("ben", view.subject.request_id, False)
    world.run(ms=500)
    verdicts.events(view)
    assert [(said.node, said.decision, said.approver) for said in verdicts.replies()] == [
        ("ann", "approve", True),
        ("ben", "refuse", True),
    ]
    assert [set(said) - {"waits_for", "wait_kinds"} for said in verdicts.facts()] == [
        {"node", "reach", "decision", "codes"}
    ] * 3
