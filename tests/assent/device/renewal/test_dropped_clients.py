# tier: all
"""A change of nodes keeps a client that has a standby, or else the owners who have a copy of it are warned."""

from types import SimpleNamespace

import pytest
from worlds.renewing import PASSPHRASE, RenewingWorld, quick_passphrase_hash  # noqa: F401
from worlds.seeded import seed_of
from worlds.stored_clients import standby_of, turn_on

from assent._device.members.node_changes import Cluster, _writer_beside
from assent._device.members.reviewing import Review, dropped_client
from assent._device.members.voters import NodeVoter
from assent._device.renewal.client_plan import plan_seed
from assent.cli.common.output import Output
from assent.cli.member.screens import show_review
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Edits

KEYS = seed_of("client").keys("regtest")


@pytest.fixture(scope="module")
def world():
    return RenewingWorld()


def voter_at(device):
    return NodeVoter(SimpleNamespace(datadir=device), None)


@pytest.fixture
def home(world, tmp_path):
    device = world.write_device(tmp_path / "home")
    turn_on(device.beside("client"), KEYS, world.roster.cluster_id, tmp_path / "store")
    return device


@pytest.fixture
def office(home, tmp_path):
    device = type(home)(tmp_path / "office", "regtest")
    standby_of(home.beside("client"), KEYS, device.beside("client").root)
    return device


@pytest.mark.parametrize(("way", "is_kept"), [(Exit.LOST, True), (Exit.STOLEN, False)])
def test_a_standby_keeps_the_client_of_a_lost_node(world, office, way, is_kept):
    cluster = Cluster(world.roster_store("node1"), None, (), 0, _writer_beside(voter_at(office)))
    leaving = [member.name for member in cluster.companions(world.key("node0"), way)]
    assert ("node0-client" not in leaving, "node0-coordinator" in leaving) == (is_kept, True)


def test_a_change_that_drops_the_client_is_named_on_the_writer_and_the_standby(world, home, office, capsys):
    roster_store, removal = world.roster_store("node1"), Edits(removed=(world.key("client"),))
    for voter in map(voter_at, (home, office)):
        for edits in (removal, world.renewal(Exit.LOST), world.renewal(Exit.STOLEN)):
            assert dropped_client(voter, roster_store, edits) == "node0-client"
        assert not dropped_client(voter, roster_store, world.renewal())
        assert not dropped_client(voter, roster_store, Edits(removed=(world.key("coord"),)))
    show_review(Output(as_json=False), Review((), (), (), dropped_client="node0-client"))
    assert "node0-client WITHOUT its history" in capsys.readouterr().err


def test_the_writers_own_new_key_drops_nothing(world, home):
    successor = Edits((world._heir("client", "client", ""),), (world.key("client"),))
    assert dropped_client(voter_at(home), world.roster_store("node1"), successor)
    plan_seed(home.beside("client"), seed_of("new0").beside("client"), PASSPHRASE)
    assert not dropped_client(voter_at(home), world.roster_store("node1"), successor)
    next(home.root.rglob("plan.json")).write_text("damaged")
    assert dropped_client(voter_at(home), world.roster_store("node1"), successor)


def test_a_client_without_a_store_gets_no_warning(world, tmp_path):
    voter = voter_at(world.write_device(tmp_path / "home"))
    assert not dropped_client(voter, world.roster_store("node1"), Edits(removed=(world.key("client"),)))
