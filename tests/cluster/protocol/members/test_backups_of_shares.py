"""Backups after changes of nodes: what they hold and say, and which altered ones are refused."""

import json
import zlib
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.nodes import OPEN
from worlds.seeded import SeededNodeWorld, entry

from cluster.errors import StateError
from cluster.process.backup_files import refresh_backups
from cluster.protocol.members.copies import history_of, open_backup
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import wallet_keys
from cluster.protocol.wallets.backup import BackupError, Sharing, read_backup, write_backup
from cluster.protocol.wallets.backup_codes import split
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.protocol.wallets.charter import CharterMember

HOLDERS = ("node0", "node1", "node2", "office")


@pytest.fixture(scope="module")
def world():
    """Replace node1 and add `office` as a 3-of-4,, make the wallet `later`, and keep a backup of each step."""
    world = SeededNodeWorld()
    world.files = {"first": world.backup("node0")}
    world.stop("node1")
    joining = world.new_node("new1", replaces="node1"), world.new_node("office")
    world.vote(
        world.propose_members("node0", world.node_edits("node0", *joining, t=3, node1=Exit.LOST)), "node2"
    )
    world.wait(15 * 24 * 3_600_000)
    world.files["linked"] = world.backup("node0")
    for seat in ("new1", "office"):
        world.admit_node(seat, OPEN)
    world.settle(12_000)
    world.files["final"] = world.backup("office")
    world.look_up("client")
    world.later = world.make_wallet(1, "later")
    world.files["later"] = world.backup("office", "later")
    return world


def printed(backup):
    return "\n".join(qr_parts(backup)).encode()


def test_a_backup_says_which_shares_it_restores(world):
    first, linked, final = (json.loads(world.files[step]) for step in ("first", "linked", "final"))
    assert (first["version"], linked["version"], final["version"]) == (1, 3, 3) and "shares" not in first
    assert linked["shares"] == {"epoch": 1, "threshold": 2, "holders": list(HOLDERS[:3]), "final": False}
    assert final["shares"] == {"epoch": 2, "threshold": 3, "holders": list(HOLDERS), "final": True}


def test_file_and_paper_give_the_wallet_in_its_newest_epoch(world):
    backup, wallet = open_backup(world.files["final"])
    assert open_backup(printed(backup)) == (backup, wallet)
    assert wallet.key.threshold_key == world.current(world.wallet).key.threshold_key
    assert (wallet.charter.t, wallet.first_charter.t, wallet.may_receive) == (3, 2, True)
    first = qr_parts(read_backup(world.files["first"])[0])
    assert qr_parts(backup)[: len(first)] == first


def test_a_backup_has_no_share_links_of_another_wallet(world):
    backup, wallet = open_backup(world.files["later"])
    assert not any(map(is_share_link, backup.links)) and backup.sharing == Sharing(1, 2, HOLDERS, True)
    assert open_backup(printed(backup))[1] == wallet
    assert wallet.public.descriptor() == world.later.public.descriptor()


@pytest.mark.parametrize(
    "claim", [{"epoch": 3}, {"threshold": 2}, {"holders": HOLDERS[:3]}, {"final": False}]
)
def test_false_plain_fields_are_refused(world, claim):
    backup, _ = open_backup(world.files["final"])
    false = backup.with_links(backup.links, backup.epoch, replace(backup.sharing, **claim))
    for data in (write_backup(false), printed(false)):
        with pytest.raises(BackupError, match="do not lead to the shares"):
            open_backup(data)


def test_a_wallet_of_later_nodes_is_refused_unless_verified_links_admit_them(world):
    backup, _ = open_backup(world.files["later"])
    [link] = backup.links
    stranger = entry("stranger", "node", roles=("stranger",))
    unsigned = backup.with_links(
        (replace(link, signatures=link.signatures[:1]),), 2, backup.sharing, backup.joined
    )
    for data in (write_backup(unsigned), printed(backup.with_links(()))):
        with pytest.raises(BackupError):
            open_backup(data)
    with pytest.raises(BackupError, match="not a node of the cluster"):
        read_backup(world.files["later"])
    charter = backup.read_charter()
    members = (*charter.members[:3], CharterMember(stranger.identity, *wallet_keys(stranger, 1)))
    forged = replace(
        backup, charter=encode(replace(charter, members=members)), joined=(*backup.joined, stranger)
    )
    with pytest.raises(BackupError, match="not a node of the cluster"):
        open_backup(printed(forged))


def test_an_altered_share_link_is_refused(world):
    backup, _ = open_backup(world.files["final"])
    roster_link, link = backup.links
    body = link.proposal.body[:-1] + bytes([link.proposal.body[-1] ^ 1])
    with pytest.raises(BackupError, match="altered"):
        history_of(
            replace(backup, links=(roster_link, replace(link, proposal=replace(link.proposal, body=body))))
        )


@pytest.mark.parametrize(
    "data", [zlib.compress(bytes(9 * 2**20)), b"\x78 no", zlib.compress(b"x") + b"x"], ids=len
)
def test_printed_links_that_cannot_be_decompressed_are_refused(world, data):
    codes = (*qr_parts(read_backup(world.files["first"])[0]), *split("ASSENT1/LINKS", data))
    with pytest.raises(BackupError, match="decompressed"):
        open_backup("\n".join(codes).encode())


def test_a_stored_file_is_read_and_an_unknown_version_is_named(world):
    stored = json.loads(world.files["final"]) | {"upgrade Assent if it cannot read version": 3}
    del stored["release"]
    assert open_backup(json.dumps(stored).encode())[0] == open_backup(world.files["final"])[0]
    with pytest.raises(BackupError, match="unsupported backup format assent-backup 4"):
        open_backup(json.dumps(json.loads(world.files["final"]) | {"version": 4, "new": 1}).encode())


def test_links_that_do_not_fit_give_no_backup_of_an_earlier_epoch(world, monkeypatch):
    monkeypatch.setattr("cluster.protocol.members.copies.MAX_RESHARED_BYTES", 5_000)
    with pytest.raises(StateError) as raised:
        world.backup("office")
    assert raised.value.code == "backup-too-large"


@pytest.mark.parametrize("stored", ["none", "first", "linked", "not final", "final"])
def test_a_node_writes_its_backup_after_a_share_link_and_when_that_is_final(world, tmp_path, stored):
    backup, _ = open_backup(world.files["final"])
    links = (backup.links[0], replace(backup.links[1], acknowledgements=()))
    early = write_backup(backup.with_links(links, 2, replace(backup.sharing, final=False)))
    datadir, told = SimpleNamespace(backup_file=lambda name: tmp_path / name), []
    if stored != "none":
        (tmp_path / "vault").write_bytes(world.files.get(stored, early))
    party = SimpleNamespace(datadir=datadir, roster_exact=backup.roster)
    refresh_backups(
        party, world.node("office"), world.watch.judges["office"].inner, lambda *t: told.append(t)
    )
    assert (tmp_path / "vault").read_bytes() == world.files["final"]
    assert ["share version 2 (final)" in text for _, text in told] == [True] * (stored != "final")
