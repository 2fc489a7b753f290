# tier: all
"""A node's log calls each request what it is, and says which of its facts only the requester claims."""

from __future__ import annotations

import csv

from worlds import swaps
from worlds.channels import Cluster
from worlds.node_logs import entries_in, requests_of, stored
from worlds.paying_members import Payers
from worlds.policed import FRIENDS, PolicedWorld
from worlds.rescuing import POLICY
from worlds.spends import RESCUE, STRANGER, payment, sweep
from worlds.suppliers import ACME, DAY_MS, SupplierWorld

from assent.cli.node_log.table import csv_lines
from cluster.protocol.requests.notes import write_note
from cluster.signer.node.owner_commands import Answer
from taproot import Network, WalletPath, address_to_script, script_to_address
from taproot.framing import read_frame, write_frame

FRIEND = script_to_address(STRANGER, Network.REGTEST)


def started(policy=FRIENDS):
    world = PolicedWorld(policy)
    world.wallet = world.make_wallet()
    return world


def ask(world, psbt, note="", **more):
    view = world.request(world.wallet, psbt, note, **more)
    world.run(ms=3_000)
    return view


def rows_of(entries):
    return list(csv.DictReader(csv_lines(entries)))


def test_a_payment_has_its_ids_amounts_and_policy_at_every_node(tmp_path):
    world = started()
    view = ask(world, payment(world.wallet, script=STRANGER), write_note("rent", "desk"), names={0: "Bo"})
    world.snapshot("node0")
    for node, outcome in (("node0", "signed"), ("node2", "signed-by-others")):
        [entry] = requests_of(world, tmp_path, node)
        assert (entry.kind, entry.outcome, entry.requester) == ("payment", outcome, "client")
        assert (entry.id, entry.txid) == (view.subject.request_id.hex(), view.final.txid_hex)
        assert (entry.sats, entry.fee_sats, entry.is_verified) == (40_000, 500, True)
        [payee] = entry.payees
        assert (payee.address, payee.lists, payee.name) == (FRIEND, ("friends",), "")
        assert (entry.unverified_note, entry.unverified_origin, payee.unverified_name) == (
            "rent",
            "desk",
            "Bo",
        )
        assert (
            entry.policy.digest == world.node(node).policies.profiles.digest_for(world.wallet.wallet_id).hex()
        )


def test_a_payee_that_poses_as_change_is_never_hidden(tmp_path):
    world = started(FRIENDS.replace("[friends, own]", "anyone"))
    frame = read_frame(payment(world.wallet, script=STRANGER))
    origin = {b"\x07" + STRANGER[2:]: bytes(5) + (1).to_bytes(4, "little") + bytes(4)}
    ask(world, write_frame([frame.global_map, *frame.inputs, frame.outputs[0] | origin, frame.outputs[1]]))
    for node, with_backup in (("node0", False), ("node0", True), ("node2", True)):
        [entry] = requests_of(world, tmp_path, node, with_backup=with_backup)
        assert ([payee.address for payee in entry.payees], entry.unverified_change) == ([FRIEND], ())
    [entry] = requests_of(world, tmp_path, "node2", with_backup=False)
    assert not entry.is_verified
    change = world.wallet.public.address(WalletPath(1, 0))
    assert [output.address for output in entry.unverified_change] == [FRIEND, change]
    assert {row["is_verified"] for row in rows_of([entry])} == {"no"}


def test_a_second_spend_of_a_coin_is_a_fee_bump_or_a_cancellation(tmp_path):
    world = started()
    first = ask(world, payment(world.wallet, script=STRANGER))
    bump = ask(world, payment(world.wallet, script=STRANGER, fee_sats=900))
    ask(world, payment(world.wallet, fee_sats=1_500))
    assert [(entry.kind, entry.replaces) for entry in requests_of(world, tmp_path)] == [
        ("payment", ()),
        ("fee-bump", (first.final.txid_hex,)),
        ("cancellation", (bump.final.txid_hex,)),
    ]


def test_a_second_spend_that_pays_more_is_no_fee_bump(tmp_path):
    world = started()
    first = ask(world, payment(world.wallet, script=STRANGER, amount_sats=1_000))
    ask(world, payment(world.wallet, script=STRANGER, amount_sats=45_000))
    ask(world, payment(world.wallet, script=STRANGER, amount_sats=44_000, fee_sats=1_500))
    entries = requests_of(world, tmp_path)
    assert [entry.kind for entry in entries] == ["payment", "replacement", "fee-bump"]
    assert rows_of(entries)[1]["replaces"] == first.final.txid_hex
    assert requests_of(world, tmp_path, "node2", with_backup=False)[2].kind == "replacement"


def test_a_replacement_is_called_so_although_both_requests_waited_together(tmp_path):
    world = started(FRIENDS.replace("then: approve", "then: ask"))
    views = [ask(world, payment(world.wallet, script=STRANGER, fee_sats=fee)) for fee in (500, 900)]
    for view in views:
        for node in ("node0", "node1"):
            world.answer(node, Answer(view.subject.request_id, True))
        world.run(ms=3_000)
    assert [entry.kind for entry in requests_of(world, tmp_path)] == ["payment", "fee-bump"]


def test_a_transaction_that_is_signed_twice_is_summed_once(tmp_path):
    world = started()
    for note in ("a", "b"):
        assert ask(world, payment(world.wallet, script=STRANGER), note).final
    for node in ("node0", "node2"):
        first, second = rows_of(requests_of(world, tmp_path, node))
        assert (first["kind"], first["sats"], first["fee"]) == ("payment", "40000", "500")
        assert (second["kind"], second["sats"], second["fee"]) == ("repeat", "", "")
        assert (second["repeats"], second["repeated_sats"]) == (first["id"], "40000")


def test_a_transfer_without_a_path_pays_nobody_only_below_the_bound_at_any_node(tmp_path):
    world = started(FRIENDS.replace("[friends, own]", "anyone"))
    assert ask(world, payment(world.wallet, script=world.wallet.public.script(WalletPath(0, 990)))).final
    beyond = world.wallet.public.script(WalletPath(0, 1_020))  # within the gap limit only after the first
    assert ask(world, payment(world.wallet, script=beyond, label="2")).final
    for node in ("node0", "node2"):
        entries = requests_of(world, tmp_path, node)
        assert [(it.sats, len(it.payees), it.is_verified) for it in entries] == [
            (0, 0, True),
            (40_000, 1, True),
        ]


def test_a_move_names_the_wallet_that_gets_the_coins(tmp_path):
    world = started(FRIENDS.replace("[friends, own]", "anyone"))
    successor = world.make_wallet(1, "next")
    for label, script in (("move", successor.public.script(WalletPath(0, 3))), ("other", STRANGER)):
        assert ask(world, payment(world.wallet, script=script, label=label)).final
    assert [row["own_wallet"] for row in rows_of(requests_of(world, tmp_path))] == ["next", ""]


def test_a_rescue_and_a_refusal_are_called_so(tmp_path):
    world = started(POLICY)
    ask(world, payment(world.wallet, script=STRANGER, amount_sats=60_000), "rescue")
    view = ask(world, sweep(world.wallet, RESCUE))
    for node in ("node0", "node1"):
        world.answer(node, Answer(view.subject.request_id, True))
    world.run(ms=3_000)
    refused, rescue = requests_of(world, tmp_path)
    assert (refused.kind, refused.outcome, refused.verdict) == ("payment", "refused", "refuse")
    assert (rescue.kind, rescue.outcome, rescue.approved_by[0].name) == ("rescue", "signed", "node0")


def test_a_swap_names_the_invoices_node(tmp_path):
    world = started(FRIENDS.replace("[friends, own]", "anyone").replace("limits:\n", swaps_limit()))
    swap = swaps.swap_for(swaps.invoice(world.now.wall_ms // 1000))
    assert ask(world, swaps.locking(world.wallet.public, swap)).final is not None
    for node, with_backup in (("node0", False), ("node2", True)):
        [entry] = requests_of(world, tmp_path, node, with_backup=with_backup)
        assert (entry.kind, entry.is_verified, entry.sats) == ("swap", True, 50_400)
        assert entry.payees[0].swap_to == swap.invoice.payee_name
        assert entry.payment_hashes == (swap.invoice.payment_hash.hex(),)


def swaps_limit():
    return "limits:\n  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}\n"


def test_the_funding_of_a_channel_is_called_so(tmp_path):
    cluster = Cluster()
    cluster.open()
    for node in cluster.node_names:
        [entry] = requests_of(cluster, tmp_path, node, with_backup=False)
        assert entry.kind == "channel-funding"


def test_a_payment_through_channels_is_settled_only_once_the_node_has_seen_that(tmp_path):
    world = Payers()
    settled, failed, waiting = world.order(100), world.order(200), world.order(300)
    for order in (settled, failed, waiting):
        assert world.tags(order) == {None}
    world.fail(failed)
    world.succeed(settled, fee_msat=2_000)
    entries = requests_of(world.nodes, tmp_path, world.members[0].name, with_backup=False)
    assert [(it.kind, it.outcome, it.sats, it.left_sats, it.txid) for it in entries] == [
        ("channel-payment", "settled", 100, 102, None),
        ("channel-payment", "failed", 200, None, None),
        ("channel-payment", "approved", 300, None, None),
    ]
    assert [row["left_sats"] for row in rows_of(entries)] == ["102", "", ""]


def test_a_payment_is_listed_whole_on_the_day_of_its_signature_with_the_names_of_that_day(tmp_path):
    world = SupplierWorld()
    world.add()
    script = address_to_script(ACME, Network.REGTEST)
    psbt = payment(world.wallet, script=script, fee_sats=45_000)
    view = world.request(world.wallet, psbt, life_ms=5 * DAY_MS)
    world.says("ann", view.subject.request_id, True)
    world.run(ms=3_000)
    world.wait(2 * DAY_MS)
    signed_s = world.now.wall_ms // 1000
    world.says("ben", view.subject.request_id, True)
    world.run(ms=3_000)
    world.wait(DAY_MS)
    world.disallow("ann")
    world.add(name="apex")
    assert world.is_paid_unasked()

    datadir = stored(world, tmp_path)
    [entry] = entries_in(datadir, from_s=signed_s, until_s=signed_s + 3_600)
    assert [reply.name for reply in entry.approved_by] == ["ann", "ben"]
    assert (entry.payees[0].name, entry.policy.version) == ("acme", 2)
    assert entry.requested < entry.time
    assert entry.id not in [it.id for it in entries_in(datadir, until_s=signed_s)]
    later = entries_in(datadir)[-1]
    assert (later.payees[0].name, later.policy.version, later.approved_by) == ("apex", 4, ())
