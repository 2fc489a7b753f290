"""One party's flood of lowerings or removals costs a node little at a time, and delays nobody else's stop."""

import re
from unittest.mock import patch

import pytest
from worlds.rejecting import hand
from worlds.suppliers import ACME, SupplierWorld, address
from worlds.values import replace

from cluster.protocol.board import payee_book
from cluster.protocol.inputs.proposed_payees import scripts_of
from cluster.signer.node.policies.payees import stop_queue
from cluster.signer.node.policies.payees.payees import PayeeHandler
from taproot import Network
from taproot.checksum import with_checksum

FLOOD, AT_ONCE = 24, 4


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(stop_queue, "_MANY", 2)
    monkeypatch.setattr(stop_queue, "_AT_ONCE", AT_ONCE)
    world = SupplierWorld()
    world.add()
    for name in ("coord", "node1", "node2"):
        world.stop(name)
    return world


def lowerings(world):
    [part] = world.parts({"usual": "1000sat"})
    for sats in range(2_000, 2_000 + FLOOD):
        rows = tuple(replace(row, new=row.new and str(sats)) for row in part.rows)
        yield world.made_up_amounts("ivy", (replace(part, rows=rows),))


def removals(world):
    return (world.made_up_removal("ivy", addresses=(ACME, address(9 + it))) for it in range(FLOOD))


def assessed_by(act):
    with patch.object(PayeeHandler, "_advance", autospec=True, side_effect=PayeeHandler._advance) as advance:
        act()
    return [call.args[1].id for call in advance.call_args_list]


@pytest.mark.parametrize("make", [lowerings, removals])
def test_a_flood_takes_turns_also_after_a_start_and_none_is_left_out(world, make):
    flood = dict(make(world))
    first = assessed_by(lambda: hand(world, "node0", *(signed for [signed] in flood.values())))
    assert len(first) == AT_ONCE
    assert len(assessed_by(lambda: world.restart("node0"))) == AT_ONCE
    later = assessed_by(lambda: world.run(ms=FLOOD * 1_000))
    assert len(later) <= FLOOD + 1
    assert all(world.dossier(key).reports[world.key("node0")].demands for key in flood)


def test_it_delays_neither_anothers_stop_nor_one_of_its_own_that_has_the_consents(world):
    flood = dict(lowerings(world))
    hand(world, "node0", *(signed for [signed] in flood.values()))
    hand(world, "node0", *world.made_up_removal("ann")[1])
    hand(world, "node0", *world.made_up_amounts("ivy", world.parts({"usual": "1000sat"}), "ann", "ben")[1])
    assert (ACME in world.text(), world.usual("node0")) == (False, [1_000])


def test_a_payment_expands_only_each_partys_latest_removed_descriptors(world, monkeypatch):
    monkeypatch.setattr(payee_book, "_MAX_EXPANDED", 2)
    xpub = re.search(r"tpub\w+", world.wallet.public.descriptor())[0]
    descriptors = [with_checksum(f"tr({xpub}/{branch}/*)") for branch in range(5, 11)]
    authors = ["ann", *["ivy"] * 5]
    made = dict(
        world.made_up_removal(who, addresses=(it,)) for who, it in zip(authors, descriptors, strict=True)
    )
    hand(world, "node0", *(signed for [signed] in made.values()))
    scripts = {min(scripts_of(it, Network.REGTEST)) for it in descriptors}
    removals = world.node("node0").policies.payees.book.removals_of(scripts)
    assert {it.addresses[0] for it in removals} == {descriptors[0], *descriptors[-2:]}


def test_no_flood_of_descriptors_lets_a_withheld_addition_beat_its_removal(monkeypatch):
    monkeypatch.setattr(payee_book, "_MAX_EXPANDED", 2)
    world = SupplierWorld()
    xpub = re.search(r"tpub\w+", world.wallet.public.descriptor())[0]
    descriptors = [with_checksum(f"tr({xpub}/{branch}/*)") for branch in range(5, 8)]
    payee, addition = world.made_up("ben", "cara", addresses=descriptors[:1])
    for descriptor in descriptors:
        world.push(world.made_up_removal("ann", addresses=(descriptor,))[1])
    world.push(addition)
    assert world.ends(payee) == {("cancelled", "disallowed")}
