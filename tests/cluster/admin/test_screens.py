"""The wallet data that an app shows: addresses, signed payments, the policy summary and a request's payees."""

from __future__ import annotations

import pytest
from worlds.codes import has_code
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.world import World

from cluster.admin.node_handler import NodeHandler
from cluster.errors import StateError, UsageError
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.wallet import Wallet
from taproot import RECEIVE, Network, WalletPath, script_to_address

ASKS = FRIENDS.replace("then: approve", "then: ask")


def handler_of(world: World) -> NodeHandler:
    seat = world.seats["node0"]
    return NodeHandler(
        world.node("node0"), encode(world.roster), world.watch.judges["node0"], lambda: seat.disk
    )


def send(world: World, **request: object):
    facts, step = handler_of(world).handle(request, world.now, world.entropy())
    assert step is None, "it only looks"
    return facts


def made(policy: str = FRIENDS) -> tuple[PolicedWorld, Wallet]:
    world = PolicedWorld(policy)
    return world, world.make_wallet()


def test_a_request_says_whom_it_pays_and_what_comes_back() -> None:
    world, wallet = made(ASKS)
    view = world.request(wallet, payment(wallet, script=STRANGER, amount_sats=40_000, fee_sats=500))
    assert world.run(lambda: bool(world.node("node0").questions(world.now)))
    [one] = send(world, do="pending").pending
    assert one.id == view.subject.request_id.hex()
    stranger = script_to_address(STRANGER, Network.REGTEST)
    assert [(paid.to, paid.amount_sats) for paid in one.payments] == [(stranger, 40_000)]
    assert one.sent_sats + one.fee_sats + one.change_sats == 100_000
    assert one.warnings == []


def test_an_address_is_the_next_unused_one_or_that_of_an_index() -> None:
    world, wallet = made()
    name = wallet.charter.name
    first = send(world, do="receive", wallet=name)
    assert (first.index, first.address) == (0, wallet.public.address(WalletPath(RECEIVE, 0)))
    assert {len(row) for row in first.qr} == {len(first.qr)}
    assert send(world, do="receive", index=3).address == wallet.public.address(WalletPath(RECEIVE, 3))
    for index in (-1, "3", 10**9):
        with pytest.raises(UsageError, match="index", check=has_code("invalid-field")):
            send(world, do="receive", index=index)


def test_no_address_is_shown_before_all_have_the_backup() -> None:
    world = PolicedWorld(FRIENDS)
    with pytest.raises(StateError, check=has_code("no-wallet")):
        send(world, do="receive")


def test_what_was_signed_is_listed_once_with_the_newest_first() -> None:
    world, wallet = made()
    views = [
        world.request(wallet, payment(wallet, script=STRANGER, label=one)) for one in ("first", "second")
    ]
    assert world.run(lambda: all(view.final is not None for view in views))
    found = send(world, do="signed").signed
    signed = {one.id for one in found}
    assert len(signed) == len(found) > 0
    assert signed <= {view.subject.request_id.hex() for view in views}
    assert [one.at_ms for one in found] == sorted((one.at_ms for one in found), reverse=True)
    assert {paid.amount_sats for one in found for paid in one.payments} == {40_000}


def test_the_policy_in_force_in_words_and_what_another_would_change() -> None:
    world, _ = made()
    words = send(world, do="policy-words")
    assert (words.name, words.version) == ("friends", 1)
    assert [sentence.is_default for sentence in words.sentences if "5_000sat" in sentence.text] == [False]
    assert [sentence.is_default for sentence in words.sentences if "drills" in sentence.text] == [True]
    looser = send(world, do="weigh-policy", text=FRIENDS.replace("5_000sat", "6_000sat"))
    assert (looser.direction, looser.waits) == ("looser", True)
    assert not send(world, do="weigh-policy", text=FRIENDS.replace("5_000sat", "4_000sat")).waits
    with pytest.raises(StateError, check=has_code("invalid-policy")):
        send(world, do="weigh-policy", text="colour: blue")
    assert send(world, do="policy-words") == words, "nothing was changed"
