# tier: all
"""A computer that has only a node pays an added payee by name, and never at an address that the name has left."""

from functools import partial

from money.test_from_a_partner import Partner
from worlds.nodes import OPEN
from worlds.paper_money import Pocket, a_home
from worlds.suppliers import ACME, OTHER, Proposing

from cluster.admin.sessions import Sessions
from cluster.coordinator.gathering import GATHER_MS
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.requests.changes.payee_proposals import Action

GROWING = OPEN.replace("48h}", "1s, payees: known}") + "lists: {known: [own]}\n"


def add_acme(world, to: str, name: str = "acme") -> None:
    """Replace any earlier payee with one at this address."""
    for node in world.node_names:
        world.propose_policy(node, GROWING)
    world.run(ms=500)
    payee_id = Proposing.propose_payee(world, "node0", to, name)
    Proposing.reply(world, payee_id, "node1", "node2")
    world.run(ms=2_000)


def test_a_name_that_has_moved_to_another_address_pays_nothing_until_its_old_label_is_cleared(
    tmp_path, monkeypatch, capsys
):
    home = a_home(tmp_path, policy=GROWING)
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 100_000)
    monkeypatch.setattr("worlds.homely.Sessions", lambda owner, *client: Sessions(owner))
    with home.running():
        partner = Partner(pocket, monkeypatch)
        pay = partial(
            partner, "pay", "acme\u0301", "5_000sat", "--fee", "2sat/vB"
        )  # as macOS writes the accent
        home.world.run(ms=GATHER_MS)  # no cooldown ends before the new coordinator lets the nodes catch up
        add_acme(home.world, ACME, "acmé")
        assert ACME in str(pay()["payment"])
        add_acme(home.world, OTHER, "acmé")
        error = pay("--key", "next", fails=2)["error"]
        assert error["code"] == "payee-name-taken"
        assert OTHER in partner.said + str(error)
        partner("label", ACME, "")
        assert OTHER in str(pay("--key", "next")["payment"])


def test_paying_a_name_too_early_names_its_proposal(tmp_path, monkeypatch, capsys):
    home = a_home(tmp_path, policy=GROWING.replace("1s,", "48h,"))
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000)
    monkeypatch.setattr("worlds.homely.Sessions", lambda owner, *client: Sessions(owner))
    with home.running():
        partner = Partner(pocket, monkeypatch)
        payee_id = Proposing.propose_payee(home.world, "node0", ACME, "acme")
        error = partner("pay", "Acme", "5_000sat", fails=2)["error"]
        assert error["code"] == "unknown-payee"
        assert f"{payee_id.hex()[:16]} still waits for" in partner.said + str(error)
        error = partner("pay", "nobody", "5_000sat", fails=2)["error"]
        assert "not an address or a known label" in partner.said + str(error)


def test_a_removed_payee_cannot_be_paid_by_name(tmp_path, monkeypatch, capsys):
    home = a_home(tmp_path, policy=GROWING)
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 100_000)
    monkeypatch.setattr("worlds.homely.Sessions", lambda owner, *client: Sessions(owner))
    with home.running():
        partner = Partner(pocket, monkeypatch)
        home.world.run(ms=GATHER_MS)
        add_acme(home.world, ACME)
        [payee] = partner("pay", "acme", "5_000sat", "--fee", "2sat/vB", "--dry-run")["payees"]
        assert (payee["status"], payee["name"]) == ("listed", "acme")
        removal = Proposing.propose_to_all(home.world, "node0", Draft(Action.REMOVE, (ACME,), ""))
        Proposing.reply(home.world, removal, "node1", "node2")
        error = partner("pay", "acme", "5_000sat", fails=2)["error"]
        assert error["code"] == "unknown-payee" and "removed" in error["text"]
