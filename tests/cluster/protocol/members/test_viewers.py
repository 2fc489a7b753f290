"""A viewer with altered software gets its wallets and its addresses from the cluster, and nothing else."""

import os

import pytest
from worlds.evil import deliver_greeted
from worlds.members import MemberWorld
from worlds.paper_money import POLICY
from worlds.spends import STRANGER, payment
from worlds.wire import Envelope

from cluster.errors import AuthenticationError
from cluster.protocol.messages.changes.board import BoardMessage, Round
from cluster.protocol.messages.codec import MessageSigner, header_of
from cluster.protocol.messages.kinds import (
    KINDS,
    NO_ID,
    FreezeRequest,
    Kind,
    Propose,
    Request,
    SignedMessage,
    StatusQuery,
)
from cluster.protocol.records.table import read
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    read_phone_request,
    write_phone_request,
)
from cluster.protocol.requests.subject import read_once


@pytest.fixture(scope="module")
def world():
    """Two owners of three admit the till, which is too few for the wallet `cold`."""
    world = MemberWorld(POLICY)
    world.wallet = world.make_wallet()
    world.t = 3
    world.cold = world.make_wallet(1, "cold")
    till = world.newcomer("till", "viewer")
    world.vote(world.propose_members("node0", world.edits(till)), "node1")
    world.wait(0)
    world.admit("till", till)
    return world


def replies_to(world, send):
    """Call `send`. Return the kinds of replies that the till then gets, and all messages in the cluster."""
    seen = []
    world.hook = lambda letter: seen.append(letter) or [letter]
    send()
    world.settle(3_000)
    return {letter.kind for letter in seen if letter.addressee == "till"} - {Kind.HELLO, Kind.MEMBERS}, seen


def signed_by(world, seat, kind, target, body, **ids):
    signer = MessageSigner(world.seats[seat].identity, world.roster.cluster_id, os.urandom(16))
    return signer.send(kind, world.key(target), body, expires_at_ms=world.now.wall_ms + 60_000, **ids)


def deliver(world, seat, target, outgoing):
    deliver_greeted(world, Envelope(seat, target, outgoing.letter, outgoing.signature))


def test_a_viewer_gets_only_the_wallets_in_which_it_counts(world):
    search, step = world.seats["till"].machine.look_for_wallets(world.now, world.entropy())
    world.perform("till", step)
    world.settle()
    assert [(wallet.charter.name, wallet.may_receive) for _, wallet in search.found({})] == [("vault", True)]
    for wallet, is_shown in ((world.wallet, True), (world.cold, False)):
        query = signed_by(
            world, "till", Kind.STATUS_QUERY, "coord", StatusQuery("wallet"), wallet_id=wallet.wallet_id
        )
        kinds, _ = replies_to(world, lambda query=query: deliver(world, "till", "coord", query))
        assert (Kind.WALLET_SHOWN in kinds) is is_shown


def test_a_viewer_may_send_only_five_kinds_of_messages():
    allowed = {kind for kind, rule in KINDS.items() if "viewer" in rule.senders}
    assert allowed == {Kind.HELLO, Kind.MEMBERS, Kind.STATUS_QUERY, Kind.WALLET_RELAY, Kind.BOARD}


def test_a_viewer_learns_nothing_of_a_clients_request(world):
    psbt = payment(world.wallet, script=STRANGER, label="the client's")
    request_id, step = world.client.request(world.wallet, psbt, "", world.now, world.entropy())
    world.perform("client", step)
    world.settle()
    assert world.client.signing[request_id].final is not None
    ids = {"wallet_id": world.wallet.wallet_id, "request_id": request_id}
    query = signed_by(world, "till", Kind.STATUS_QUERY, "coord", StatusQuery("state"), **ids)
    _, seen = replies_to(world, lambda: deliver(world, "till", "coord", query))
    assert not [e for e in seen if e.addressee == "till" and header_of(e.letter).request_id == request_id]


@pytest.mark.parametrize(
    "command", ["pay", "dry run", "drill", "keygen", "close", "activity", "swaps", "freeze"]
)
def test_the_coordinator_passes_on_nothing_that_a_viewer_asks_for(world, command):
    world.look_up("till")
    till, wallet, now = world.seats["till"].machine, world.wallet, (world.now, world.entropy())
    till._apply = lambda entry, wallet_id: None  # it need not hold the wallet
    psbt = payment(wallet, script=STRANGER, label=command)
    subject = read_once(wallet, Request(psbt, "", NO_ID, None, ""), world.key("till"))
    steps = {
        "pay": lambda: till.ask_for(subject, *now),
        "dry run": lambda: till.start_trial(subject, *now),
        "drill": lambda: till.drill(wallet, bytes(32), *now),
        "keygen": lambda: till.propose(world.charter(2, "own"), *now),
        "activity": lambda: till.look_at_activity(wallet.wallet_id, *now),
        "swaps": lambda: till.look_for_swaps(wallet, *now),
    }
    before = {name: len(world.seats[name].disk) for name in (*world.node_names, "coord")}
    if command == "freeze":
        body = FreezeRequest(bytes([1]) * 32, 60_000)
        sent = [signed_by(world, "till", Kind.FREEZE, "coord", body, wallet_id=wallet.wallet_id)]
    elif command == "close":
        withdrawal = till.send_closes(wallet.wallet_id, [bytes([1]) * 32], *now)[1].store[0]
        first = Round(1, None, (), (read(withdrawal).signed,), False, False)
        body = BoardMessage(world.coordinator._message_signer.boot_id, 0, 0, first, None)
        sent = [signed_by(world, "till", Kind.BOARD, "coord", body)]
    else:
        sent = [
            o for o in steps[command]()[1].send if "viewer" not in KINDS[header_of(o.letter).kind].senders
        ]
    world.stop("till")
    world.settle()
    assert sent
    kinds, seen = replies_to(world, lambda: [deliver(world, "till", "coord", outgoing) for outgoing in sent])
    assert set(kinds) == (
        {Kind.BOARD} if command == "close" else set()
    )  # it reads the marks of moved wallets
    assert not [e for e in seen if e.addressee in world.node_names and world.key("till") in e.letter]
    assert {r.kind for name, count in before.items() for r in world.seats[name].disk[count:]} <= {
        "complaint",
        "peer-head",
    }


def test_the_nodes_refuse_a_viewers_request_that_a_coordinator_passes_on(world):
    def verdicts(asker):
        world.look_up(asker)
        psbt = payment(world.wallet, script=STRANGER, label=f"by {asker}")
        request_id, step = world.seats[asker].machine.request(
            world.wallet, psbt, "", world.now, world.entropy()
        )
        world.stop(asker)
        body = Propose(SignedMessage(step.send[0].letter, step.send[0].signature))
        ids = {"wallet_id": world.wallet.wallet_id, "request_id": request_id}
        proposal = signed_by(world, "coord", Kind.PROPOSE, "node0", body, **ids)
        _, seen = replies_to(world, lambda: deliver(world, "coord", "node0", proposal))
        return {letter.kind for letter in seen} & {Kind.NONCES}

    assert not verdicts("till")
    assert verdicts("client")


@pytest.mark.parametrize(
    "wish",
    [
        payloads.GetOverview(1),
        payloads.DraftTransfer((payloads.Payee("address", 1),)),
        payloads.GetToken(),
        payloads.TakeAddress(bytes(16)),
        payloads.ConfirmDraft(bytes(16)),
    ],
)
def test_the_wallet_service_reads_only_a_viewers_request_for_addresses(world, wish):
    roster = world.coordinator.roster

    def read(seat, wish):
        request = PhoneRequest(world.wallet.wallet_id, bytes(16), wish, "client")
        return read_phone_request(write_phone_request(request, world.seats[seat].identity, roster), roster)

    assert read("node0", wish) and read("till", payloads.GetLane())
    for seat, refused in (("till", wish), ("client", wish), ("node0", payloads.GetLane())):
        with pytest.raises(AuthenticationError):
            read(seat, refused)
