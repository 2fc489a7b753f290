"""After a change of nodes, a new wallet goes to the nodes that joined, and never to one that was removed."""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial

import pytest
from worlds.btcd import MINER
from worlds.http_api import ApiClient, new_token
from worlds.members import DAY_MS
from worlds.moving import MovingWorld
from worlds.suppliers import ACME, COOLDOWN_MS, Proposing

from assent._client.settings.service_config import HttpConfig
from assent._device.airgap.answering import _finish_pairing
from assent.http.server import serving_http
from cluster.process.party import unseal_seed
from cluster.protocol.members.nodes import Exit

MOVE = ("wallet", "move", "--fee", "2sat/vB")
BTC = 100_000_000


def replace_phone(world: MovingWorld, way: Exit = Exit.STOLEN, seat: str = "new") -> None:
    """Replace the phone while the client is not connected."""
    world.stop("phone")
    edits = world.node_edits("home", world.new_node(seat, replaces="phone"), phone=way)
    world.change_nodes(edits, world.policies["phone"], "home", "spare")
    world.agreeing = {"home", seat, "spare"}


def seats(world: MovingWorld, name: str) -> set[str]:
    return {
        seat for seat in world.seats if world.wallets[name].charter.participant(world.key(seat)) is not None
    }


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_the_successor_of_a_stolen_node_holds_the_new_wallet_and_signs(started, scheme):
    world = started("solo")
    world.create("--scheme", scheme)
    world.earn(2 * BTC)
    replace_phone(world)
    world.approving = {"home", "spare"}
    assert world(*MOVE)["done"]
    assert (seats(world, "savings-2"), world.wallets["savings-2"].charter.t) == ({"home", "new", "spare"}, 2)
    assert ("cannot confirm" in world.said) == (scheme == "musig2")  # the new node never held that wallet
    world.restart("new")
    world.stop("spare")
    world.approving = {"home", "new"}
    assert world("pay", MINER, "1.5btc", "--fee", "2sat/vB")["state"] == "confirmed"


@pytest.mark.parametrize("way", [Exit.LOST, Exit.STOLEN])
def test_no_device_invites_a_deposit_to_a_wallet_with_a_stolen_share(solo, way):
    solo.earn(BTC // 2)
    replace_phone(solo, way)
    solo("status")
    assert solo("receive", "--wallet", "savings")["address"]
    assert ("do not pay into wallet savings" in solo.said) is (way is Exit.STOLEN)
    for is_new in (True, False):
        assert solo("receive", "--wallet", "savings", "--key", "order-1")["is_new"] is is_new
        assert ("do not pay into wallet savings" in solo.said) is (way is Exit.STOLEN)
    events, node = [], solo.node("new")
    shown = _finish_pairing(
        solo.datadir, [solo.wallets["savings"]], node.members.roster_store.history, events.append
    )
    assert bool(shown) is (way is Exit.LOST)
    assert ["do not pay" in event.describe() for event in events] == [way is Exit.STOLEN]


@contextmanager
def api_of(world: MovingWorld):
    keys = unseal_seed(world.datadir, b"correct horse").keys("regtest")
    token = new_token(world.datadir, keys)
    with serving_http(lambda _: None, world.datadir, keys, HttpConfig(port=0)) as port:
        yield ApiClient(port, token, "savings")


def test_a_running_http_api_warns_of_a_theft_for_new_and_known_keys(solo):
    solo.earn(BTC // 2)
    with api_of(solo) as api:
        assert api.post("addresses", {"key": "before"})["theft"] == ""
        replace_phone(solo)
        solo("status")
        for key in ("before", "after"):
            assert "do not pay into wallet savings" in api.post("addresses", {"key": key})["theft"]


def test_a_running_http_api_looks_at_the_payments_of_a_later_client(started, monkeypatch):
    solo, looks = started("solo", offline=("spare",)), []
    solo.create()
    monkeypatch.setattr("assent.http.client_access.look_at_other_clients", lambda *what: looks.append(what))
    solo.earn(BTC // 2)
    order = {"outputs": [{"address": MINER, "sats": 50_000}], "fee_rate": 2}
    with api_of(solo) as api:
        assert (api.post("previews", order).status, len(looks)) == (200, 0)
        solo.vote(solo.propose_members("home", solo.edits(solo.newcomer("desk", "client"))), "phone")
        solo.wait(15 * DAY_MS)
        solo("status")  # any connection brings the link
        assert (api.post("previews", order).status, len(looks)) == (200, 1)


def test_the_request_to_move_the_coins_ends_with_the_move(solo):
    def to_dos():
        [resharing] = solo("member", "list", "--no-sync")["resharings"]
        return " ".join(resharing["next_steps"])

    solo.earn(BTC // 2)
    replace_phone(solo)
    solo.agreeing.remove("spare")
    solo(*MOVE, "--timeout", "20s", fails=5)
    assert "wallet move" in to_dos()
    solo.agreeing.add("spare")
    assert solo(*MOVE)["done"]
    assert "wallet move" not in to_dos() and "copy the new backup" in to_dos()
    solo.datadir.backup_dir.mkdir(exist_ok=True)
    (solo.datadir.backup_dir / f"{solo.wallets['savings'].wallet_id.hex()[:16]}.shares-2").touch()
    assert to_dos() == ""


def test_a_reshared_wallet_passes_on_its_present_holders_and_threshold(solo):
    solo.earn(2 * BTC)
    edits = solo.node_edits("home", solo.new_node("office"), solo.new_node("shop"), t=3)
    solo.change_nodes(edits, solo.policies["home"], "home", "phone", "spare")
    solo.agreeing, solo.approving = set(solo.node_names), {"home", "office", "shop"}
    assert solo(*MOVE)["done"]
    assert (seats(solo, "savings-2"), solo.wallets["savings-2"].charter.t) == (set(solo.node_names), 3)


def test_an_added_node_joins_a_musig2_wallet_only_if_included(started):
    world = started("solo")
    world.create("--scheme", "musig2")
    world.change_nodes(
        world.node_edits("home", world.new_node("office")), world.policies["home"], "home", "phone"
    )
    world.agreeing = set(world.node_names)
    world(*MOVE)
    assert seats(world, "savings-2") == {"home", "phone", "spare"}
    world(*MOVE, "--wallet", "savings-2", "--include", "office")
    assert seats(world, "savings-3") == {"home", "phone", "spare", "office"}


def test_a_node_that_an_old_wallet_still_needs_gets_no_new_one(started):
    world = started("solo")
    world.create()
    world.create("--scheme", "musig2", name="all", threshold=3)
    world.earn(2 * BTC, wallet="all")
    edits = world.node_edits("home", world.new_node("new", replaces="phone"), phone=Exit.RETIRED)
    world.change_nodes(edits, world.policies["phone"], "home", "phone", "spare")
    world.agreeing, world.approving = set(world.node_names), {"home", "phone", "spare"}
    world.create(name="other")
    assert seats(world, "other") == {"home", "new", "spare"}
    assert world(*MOVE, "--wallet", "all")["done"]
    assert seats(world, "all-2") == {"home", "new", "spare"}


@pytest.mark.parametrize("way", [Exit.LOST, Exit.STOLEN])
def test_resharing_does_not_make_a_wallet_fit_as_a_successor_again(solo, way):
    solo.create(name="vault")
    solo(*MOVE, "--wallet", "savings")
    replace_phone(solo, way)
    refused = solo(*MOVE, "--wallet", "vault", "--to", "savings-2", fails=2)["error"]
    assert (refused["code"], "removed node phone" in refused["text"]) == ("invalid-successor", True)
    # Late deposits still follow a successor that has only repaired a loss.
    result = solo(*MOVE, "--wallet", "savings", fails=3 if way is Exit.STOLEN else 0)
    if way is Exit.STOLEN:
        assert result["error"]["text"].endswith("node phone; --start-over chooses another successor")


def test_a_payee_that_is_pending_during_a_move_is_paid_by_name_from_the_new_wallet(started):
    world = started("company")
    world.create()
    world.earn(BTC)
    for act in ("fetch", "propose_payee", "reply"):
        setattr(world, act, partial(getattr(Proposing, act), world))
    world.reply(world.propose_payee("tara"), "theo")
    world.approving = {"tara", "theo"}
    assert world(*MOVE)["default"] == "savings-2"
    world.approving = set()
    world.wait(COOLDOWN_MS)
    assert ACME in str(world("pay", "acme", "0.01btc", "--fee", "2sat/vB", "--yes"))
