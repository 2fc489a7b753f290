# tier: all
"""Recovery of nodes, clients and coordinators after changes of nodes, and rescues and drills."""

import dataclasses
import json

import pytest
from msgspec.structs import replace
from worlds.evil import signed_by
from worlds.outside import Outsiderly
from worlds.rescuing import Rescue
from worlds.reshared import POLICY, ResharedWorld
from worlds.seeded import datadir_in, recovered, seed_of
from worlds.spends import RESCUE, sweep

from assent._client.backups.backups import BackupShares, verify_copy
from assent._client.backups.events import CopyHasOldShares
from assent._device.recover.events import MemberFound, NewWordsNeeded
from assent._device.recover.from_store import store_location
from assent.cli.commands import run
from cluster.devices.taking import is_common
from cluster.errors import ClusterError
from cluster.io.state_store.batches import Position
from cluster.io.state_store.writing import Writer
from cluster.process.state_mirror import open_store, sealer_of
from cluster.protocol.members.copies import open_backup
from cluster.protocol.members.nodes import Exit
from cluster.protocol.requests.drills import copy_digest
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import AddressesUsed, BackupShown, QuarantineEnded


@pytest.fixture
def world(tmp_path):
    return ResharedWorld(tmp_path)


@pytest.fixture(scope="module")
def kept(tmp_path_factory):
    """A world that tests only read."""
    return ResharedWorld(tmp_path_factory.mktemp("kept"))


@pytest.fixture(autouse=True)
def quick_fingerprints(monkeypatch):
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 64 * 1024)


def error_of(*args, **options):
    with pytest.raises(ClusterError) as raised:
        recovered(*args, **options)
    return raised.value


def test_a_first_member_a_successor_and_an_added_node_sign_after_every_disk_is_gone(world):
    printed = "\n".join(qr_parts(open_backup(world.files["final"].read_bytes())[0]))
    world.files["final"].write_text(printed)
    world.burn()
    events = []
    world.recover("coord", "final", role="coordinator")
    world.recover("client", "final", role="client")
    for seat, name in (("node2", "node2"), ("new1", "node1"), ("office", "office")):
        world.recover(seat, "final", name=name, progress=events.append)
    world.settle(20_000)
    assert world.signers(world.wallet) == {"node2", "new1", "office"}
    assert NewWordsNeeded("node1") in events and world.node("new1").dealing.book.has_forgotten
    assert any(isinstance(event, BackupShares) for event in events)


@pytest.mark.parametrize("step", ["first", "linked"])
def test_peers_bring_a_node_from_an_older_backup_to_its_present_share(world, step):
    world.recover("node2", step)
    world.settle(20_000)
    assert world.signers(world.wallet, "node0") == {"node2", "new1", "office"}


@pytest.mark.parametrize(("step", "epoch"), [("first", 0), ("final", 1)])
def test_the_limit_two_old_seed_phrases_still_spend_a_wallet_that_is_now_3_of_4(world, step, epoch):
    world.burn()
    for seat, role in (("coord", "coordinator"), ("client", "client"), ("node1", "node"), ("node2", "node")):
        world.recover(seat, step, role=role, epoch=epoch)
    world.settle(20_000)
    assert world.current(world.wallet).charter.t == 2
    assert world.signers(world.wallet) == {"node1", "node2"}


def test_who_cannot_be_recovered_from_which_backup(kept, tmp_path):
    first, linked, final = kept.files.values()
    removed = error_of(tmp_path, "node", "node1", linked)
    assert removed.code == "member-removed" and "--epoch 1 (wallet vault: 2 of" in str(removed)
    assert error_of(tmp_path, "node", "office", first).code == "not-in-roster"
    assert error_of(tmp_path, "node", "node1", first, seat="new1").code == "wrong-seed"
    assert error_of(tmp_path, "node", "office", linked).code == "not-a-member"
    assert error_of(tmp_path, "node", "node0", final, epoch=3).code == "unknown-epoch"
    assert not (tmp_path / "new").exists()
    assert recovered(tmp_path, "node", "office", first, final, linked).wallets == ("vault",)


@pytest.mark.parametrize(
    ("role", "seat", "name"),
    [
        ("node", "node2", "node2"),
        ("node", "new1", "node1"),
        ("client", "client", "client"),
        ("coordinator", "coord", "coord"),
    ],
)
def test_without_a_name_the_seed_phrase_finds_its_member(kept, tmp_path, role, seat, name):
    events = []
    assert recovered(tmp_path, role, "", kept.files["final"], seat=seat, progress=events.append).name == name
    assert events[0] == MemberFound(role, name)


def test_a_phrase_that_is_not_the_wanted_members_is_refused_and_its_owner_is_named(kept, tmp_path):
    final = kept.files["final"]
    for role, name, seat, advice in (
        ("node", "node0", "node2", "--role node --name node2"),
        ("node", "", "client", "--role client --name client"),
        ("client", "", "office", "--role node --name office"),
        ("node", "", "stranger", "no member"),
    ):
        error = error_of(tmp_path, role, name, final, seat=seat)
        assert error.code == "wrong-seed" and advice in str(error)
    assert error_of(tmp_path, "node", "", final, seat="node1").code == "member-removed"
    assert not (tmp_path / "new").exists()


def stored(world, folder, seat, disk):
    (folder / seat).mkdir(mode=0o700)
    location, keys = store_location(str(folder / seat), "", None, None), seed_of(seat).keys("regtest")
    writer = Writer(sealer_of(location, keys), world.roster.cluster_id, 2, world.random.randbytes)
    store = open_store(location, keys)
    store.put_objects(writer.attempt(Position(), disk, 0).items)
    store.close()
    return location


def test_a_state_store_restores_a_successor_that_can_still_receive_a_share(world, tmp_path):
    removed = stored(world, tmp_path, "node1", world.seats["node0"].disk)
    assert error_of(tmp_path, "store", "node1", removed).code == "member-removed"
    location = stored(world, tmp_path, "new1", world.seats["new1"].disk)
    recovered(tmp_path, "store", "node1", location, seat="new1")
    world.take_disk("new1", datadir_in(tmp_path))
    world.settle(12_000)
    world.change_nodes(world.node_edits("node0"), POLICY, "node0", "node2", "new1")
    assert world.shares("new1", world.wallet).final.holders.number == 3
    assert world.signers(world.wallet, "node0") == {"node2", "new1", "office"}


def test_a_coordinator_gets_the_wallet_back_when_no_first_member_is_left(world):
    joining = world.new_node("new0", replaces="node0"), world.new_node("new2", replaces="node2")
    edits = world.node_edits("node0", *joining, node0=Exit.RETIRED, node2=Exit.RETIRED)
    world.change_nodes(edits, POLICY, "node0", "node2", "office")
    for seat in ("node0", "node2"):
        world.stop(seat)
    for seat in ("new0", "new1", "new2"):
        world.answer(seat, AddressesUsed(world.wallet.wallet_id, 700, 30))
    world.recover("coord", "final", role="coordinator")  # one change behind
    world.settle(20_000)
    held = world.coordinator.keygen.wallets[world.wallet.wallet_id]
    assert (held.holders.number, held.next_indexes, held.may_receive) == (3, (700, 30), True)
    assert world.signers(world.wallet, "office") == {"new0", "new1", "new2"}


def test_a_client_and_an_approver_fetch_reshared_and_later_wallets(tmp_path):
    world = ResharedWorld(tmp_path, people={"ann": ("treasurer",)})
    world.look_up("client")
    world.make_wallet(1, "later")
    world.seats["client"].disk = []
    world.restart("client")
    search, step = world.client.look_for_wallets(world.now, world.entropy())
    world.perform("client", step)
    world.look_up("ann")
    world.perform("ann", world.person("ann").look(None, world.now, world.entropy()))
    world.settle(8_000)
    found = [wallet for _, wallet in search.found({})]
    for wallets in (found, world.person("ann").wallets.values()):
        assert {w.charter.name: (w.charter.t, w.charter.n) for w in wallets} == {
            "vault": (3, 4),
            "later": (2, 4),
        }
    assert all(search.used(w.charter) == (0, 0) and is_common(w, search.roster_store) for w in found)
    assert not is_common(world.wallet, search.roster_store)  # its first members are not all the nodes
    alone = replace(world.wallet.charter, t=1, members=world.wallet.charter.members[:1])
    dealt = dataclasses.replace(found[0], first=dataclasses.replace(world.wallet, charter=alone), acked={0})
    assert dealt.may_receive and not is_common(dealt, search.roster_store)


def test_an_heirs_leaf_survives_a_change_and_a_recovery(tmp_path, monkeypatch):
    monkeypatch.setattr(ResharedWorld, "outsiders", (Outsiderly("heir").entry(cosigns=False),))
    monkeypatch.setattr(ResharedWorld, "leaves", (LeafPlan("heirs", "pk", (3,), 1, older=1_000),))
    world = ResharedWorld(tmp_path)
    first, final = (open_backup(world.files[step].read_bytes())[1] for step in ("first", "final"))
    assert final.public.descriptor() == first.public.descriptor() and final.charter.leaves[0].keys == (4,)
    world.recover("office", "final")
    world.settle(20_000)
    assert world.signers(world.wallet, "node0") == {"node2", "new1", "office"}


def test_a_newcomer_checks_its_backup_and_passes_a_drill(world):
    wallet = world.current(world.wallet)
    world.answer("office", BackupShown(wallet.wallet_id, wallet.acknowledgement))
    drill_id, step = world.client.drill(wallet, copy_digest(wallet), world.now, world.entropy())
    world.perform("client", step)
    view = world.client.drills[drill_id]
    assert world.run(lambda: view.over) and view.whole and not world.complaints()
    assert view.word(world.key("office")) == "signs"


def test_a_client_learns_the_shares_from_a_copy_and_warns_of_an_older_one(kept, tmp_path, capsys):
    recovered(tmp_path, "client", "client", kept.files["first"])
    datadir, events = datadir_in(tmp_path), []

    def said(*words):
        assert run([*words, "--json", "--datadir", str(datadir.root)]) == 0
        return json.loads(capsys.readouterr().out)

    assert said("backup", "check", str(kept.files["final"]))["shares"]["threshold"] == 3
    assert said("backup", "show")["shares"] == json.loads(kept.files["final"].read_bytes())["shares"]
    assert [(wallet["t"], wallet["n"]) for wallet in said("wallets")["wallets"]] == [(3, 4)]
    for step in ("final", "linked", "first"):
        verify_copy(datadir, kept.files[step], events.append)
    warnings = [event for event in events if not isinstance(event, BackupShares)]
    assert warnings == [CopyHasOldShares(str(kept.files[step]), 1, 2) for step in ("linked", "first")]


@pytest.mark.parametrize("knows", ["the first epoch", "the newest epoch"])
def test_a_rescue_works_with_a_backup_of_any_epoch(world, knows):
    signers, roster_store = ("node2", "new1", "office"), world.roster_store("node2")
    for seat in ("coord", "client", "node0"):
        world.stop(seat)
    world.open("client", *signers)
    for seat in signers:
        world.answer(seat, QuarantineEnded())
    rescue = Rescue(
        world, world.wallet, sweep(world.wallet, RESCUE), roster_store if "newest" in knows else None
    )
    rescue.greet(*signers)
    rescue.greet(*signers)
    assert rescue.state == "final" and rescue.machine.request_id == rescue.subject.request_id
    assert all(signed_by(world, seat) for seat in signers)
