# tier: all
"""Backups of rival or unfinished changes, seed phrases of different epochs, and paper that lacks codes."""

import json
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.liars import finished_by
from worlds.nodes import OPEN
from worlds.rescuing import Rescue
from worlds.reshared import POLICY, ResharedWorld
from worlds.seeded import SeededNodeWorld, datadir_in, recovered
from worlds.spends import RESCUE, sweep

from assent._client.backups.backups import BackupShares, report_epoch
from assent._device.recover.epochs import known_epochs
from cluster.errors import ClusterError
from cluster.process.backup_files import refresh_backups
from cluster.protocol.members.copies import history_of, open_backup, verified_history, with_history
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.members.statements import Edits
from cluster.protocol.wallets.backup import write_backup
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.signer.node.owner_commands import QuarantineEnded

NODES = ("node0", "node1", "node2")


@pytest.fixture(autouse=True)
def quick_fingerprints(monkeypatch):
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 64 * 1024)


def refreshed(world, seat, file):
    """Let a node update the backup in `file`, and return what the file then holds."""
    party = SimpleNamespace(
        datadir=SimpleNamespace(backup_file=lambda name: file), roster_exact=world.first.roster
    )
    refresh_backups(party, world.node(seat), world.watch.judges[seat].inner, lambda *told: None)
    return open_backup(file.read_bytes())[0]


class Rivals(SeededNodeWorld):
    """A 2-of-3 whose links are made by hand, with all its keys. No machine hears of them unless a test says so."""

    def __init__(self):
        super().__init__()
        self.first, self.forger = open_backup(self.backup("node0"))[0], Forger(self, NODES)
        self.history, self.links = verified_history(self.roster), []

    def add(self, link):
        self.links.append(link := replace(link, acknowledgements=()))
        self.history.add(self.history.verified(link))
        return link

    def link(self, edits, parent):
        """Add a roster link, and return its epoch."""
        self.add(self.forger.link(self.forger.proposal("node0", edits, len(self.links) + 1), parent))
        return list(self.history.epochs.values())[-1]

    def refresh(self, parent):
        return self.link(replace(self.node_edits("node0"), number=len(self.links) + 1), parent)

    def deal(self, epoch, parent=None):
        """Add the share link for a roster epoch's target, from the first shares or those of `parent`."""
        [target], [chain] = epoch.targets.values(), self.history.shares.values()
        parent = parent or chain.epochs[target.key_id]
        for seat in NODES:
            holders = parent.holders if parent.parent else None
            self.seats[seat].vault.recover(self.wallet.charter, self.wallet.recovery_data, {}, holders)
        attempt = SimpleNamespace(parent=parent, target=target)
        self.add(finished_by(self, attempt, parent.proposal_for(target), NODES))
        return list(chain.epochs.values())[-1]

    def copy(self):
        return with_history(self.first, self.history)


def warnings_about(copy, history):
    events = []
    report_epoch("copy", copy, history, events.append)
    return [event.describe() for event in events if not isinstance(event, BackupShares)]


def test_a_copy_whose_shares_lost_to_a_rival_of_the_same_epoch_number_gets_a_warning():
    world = Rivals()
    early = world.refresh(world.history.current)
    late = world.refresh(early)
    world.deal(early)
    lost = world.copy()
    world.deal(late)
    assert lost.sharing.epoch == world.copy().sharing.epoch == 2 and lost.epoch == world.copy().epoch
    [warning] = warnings_about(lost, world.history)
    assert "rival" in warning and not warnings_about(world.copy(), world.history)


def test_an_earlier_epoch_has_its_shares_even_if_they_follow_a_roster_link_that_lost(tmp_path):
    world = Rivals()
    first = world.history.current
    of_loser = world.deal(world.refresh(first))
    third = world.refresh(world.link(Edits((world.newcomer("till", "viewer"),), (), (), ()), first))
    wanted = world.deal(third, of_loser)
    world.deal(world.refresh(third), wanted)
    (tmp_path / "copy").write_bytes(write_backup(world.copy()))
    [(_, wallet)], history, _ = known_epochs([tmp_path / "copy"], None, 3)
    assert history.current.id == third.id and wallet.holders == wanted.holders


def test_a_node_that_is_catching_up_keeps_the_share_links_in_its_backup(tmp_path):
    world, file = Rivals(), tmp_path / "vault"
    second = world.refresh(world.history.current)
    world.deal(second)
    file.write_bytes(write_backup(world.copy()))
    world.refresh(second)
    world.forger.deliver("node0", [link for link in world.links if not is_share_link(link)])
    backup = refreshed(world, "node0", file)
    assert (backup.epoch, backup.sharing.epoch) == (3, 2)
    written = file.stat().st_ino
    assert refreshed(world, "node0", file) == backup and file.stat().st_ino == written


def test_a_node_that_goes_on_from_an_earlier_epoch_writes_its_own_line(tmp_path):
    world, file = Rivals(), tmp_path / "vault"
    first = world.history.current
    world.deal(world.refresh(world.refresh(first)))
    file.write_bytes(before := write_backup(world.copy()))
    own = world.refresh(first)
    world.forger.deliver("node0", world.links[-1:])
    assert history_of(refreshed(world, "node0", file)).current.id == own.id
    assert [kept.read_bytes() for kept in tmp_path.glob("vault.*.old")] == [before]


@pytest.fixture(scope="module")
def twice(tmp_path_factory):
    """2 of (node0, node1, node2), then 3 of (node0, new1, node2, office), a new viewer, and `new2` for node2."""
    world = ResharedWorld(tmp_path_factory.mktemp("twice"))
    world.vote(
        world.propose_members("node0", Edits((world.newcomer("till", "viewer"),), (), (), ())),
        "node2",
        "office",
    )
    world.settle(6_000)
    world.stop("node2")
    edits = world.node_edits("node0", world.new_node("new2", replaces="node2"), node2=Exit.LOST)
    world.change_nodes(edits, POLICY, "node0", "new1", "office")
    world.keep("newest")
    return world


def test_a_removed_seed_phrase_is_told_each_epoch_in_which_it_has_a_share(twice, tmp_path):
    with pytest.raises(ClusterError) as raised:
        recovered(tmp_path, "node", "node2", twice.files["newest"])
    assert raised.value.code == "member-removed"
    assert "--epoch 3 (wallet vault: 3 of node0, node1, node2 (old), office)" in str(raised.value)
    assert "--epoch 1 (wallet vault: 2 of node0, node1 (old), node2 (old))" in str(raised.value)
    for epoch, shares in ((3, 2), (1, 1)):
        (root := tmp_path / str(epoch)).mkdir(mode=0o700)
        events = []
        recovered(root, "node", "node2", twice.files["newest"], epoch=epoch, progress=events.append)
        restored = [event.shares.epoch for event in events if isinstance(event, BackupShares)] or [1]
        assert restored == [shares]
        kept = json.loads(datadir_in(root).backup_file("vault").read_bytes())
        assert kept["shares"]["epoch"] == 3, "the node's own copy of the backup has lost links"


def test_a_present_seed_phrase_is_told_of_earlier_epochs_that_need_fewer(twice, tmp_path):
    events = []
    recovered(tmp_path, "node", "node0", twice.files["newest"], progress=events.append)
    said = "\n".join(event.describe() for event in events)
    assert "--epoch 1 (wallet vault: 2 of" in said and "--epoch 3 (" in said and "--epoch 4" not in said


def without_acks(world):
    backup = replace(open_backup(world.files["final"].read_bytes())[0], acks=())
    world.files["paper"] = world.folder / "paper"
    world.files["paper"].write_text("\n".join(qr_parts(backup)))
    assert "ACKS" not in world.files["paper"].read_text()
    return backup


def test_later_nodes_pay_from_paper_without_the_acknowledgements(tmp_path):
    world = ResharedWorld(tmp_path)
    without_acks(world)
    world.burn()
    world.recover("coord", "paper", role="coordinator")
    world.recover("client", "paper", role="client")
    for seat, name in (("node2", "node2"), ("new1", "node1"), ("office", "office")):
        world.recover(seat, "paper", name=name)
    world.settle(20_000)
    assert world.signers(world.wallet) == {"node2", "new1", "office"}
    assert not world.node("office").keygen.wallets[world.wallet.wallet_id].may_receive
    assert not world.complaints()


def test_later_nodes_rescue_from_paper_without_the_acknowledgements(tmp_path):
    world = ResharedWorld(tmp_path)
    roster_store = SimpleNamespace(
        history=history_of(without_acks(world)), roster=world.roster_store("office").roster
    )
    world.burn()
    signers = ("node2", "new1", "office")
    for seat, name in zip(signers, ("node2", "node1", "office"), strict=True):
        world.recover(seat, "paper", name=name)
    world.open("client", *signers)
    for seat in signers:
        world.answer(seat, QuarantineEnded())
    rescue = Rescue(world, world.wallet, sweep(world.wallet, RESCUE), roster_store)
    rescue.greet(*signers)
    rescue.greet(*signers)
    assert rescue.state == "final"


def test_a_later_node_gets_the_acknowledgements_back_from_its_peers(tmp_path):
    world = ResharedWorld(tmp_path)
    without_acks(world)
    world.recover("office", "paper")
    world.settle(20_000)
    assert world.node("office").keygen.wallets[world.wallet.wallet_id].may_receive


def test_a_successor_is_told_to_leave_out_a_wallet_that_was_not_dealt_to_it(tmp_path):
    world = SeededNodeWorld()
    world.make_wallet(1, "left")
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(replace(edits, wallets=edits.wallets[:1]), OPEN, "node0", "node2")
    for name in ("vault", "left"):
        (tmp_path / name).write_bytes(world.backup("node0", name))
    with pytest.raises(ClusterError, match=r"wallet left.*leave out") as raised:
        recovered(tmp_path, "node", "node1", tmp_path / "vault", tmp_path / "left", seat="new1")
    assert raised.value.code == "not-a-member"
    assert recovered(tmp_path, "node", "node1", tmp_path / "vault", seat="new1").wallets == ("vault",)
