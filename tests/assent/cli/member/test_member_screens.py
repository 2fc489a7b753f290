"""What the commands say before, during and after a change of nodes is true, and is said once."""

from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.controlled import call, cluster_at, propose, shown
from worlds.members import HOUR_MS
from worlds.nodes import OPEN, started
from worlds.seeded import SeededNodeWorld, datadir_in, recovered

from assent._client.backups.backups import report_epoch, report_shares
from assent._client.members.news import member_news
from assent._device.members.node_changes import refreshment
from assent._device.members.reviewing import restored_holders
from assent._device.members.thefts import Secured
from assent.cli.commands import run
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from assent.cli.emergency import freeze
from assent.cli.member import commands, replacing, voting
from assent.cli.member.new_words import absence_warning
from assent.cli.member.screens import change_text, members_text
from assent.cli.member.theft import _way_out
from assent.cli.status import status
from cluster.admin.control.requests import GetBackup, ListWallets
from cluster.admin.members.member_checks import check_proposal
from cluster.admin.status.node_facts import heads_facts
from cluster.errors import UsageError
from cluster.protocol.members.copies import open_backup
from cluster.protocol.members.describing import lines
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.members.nodes import Exit
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note


def replacement(world, way=Exit.STOLEN):
    return world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=way)


def backup_at(world, wallet="vault"):
    return open_backup(call(world, "node0", GetBackup(wallet)).file.encode())[0]


@pytest.fixture(scope="module")
def proposed():
    """node0 has proposed to replace node1, which is off."""
    world = started()
    world.stop("node1")
    propose(world, replacement(world))
    world.wait(HOUR_MS)
    return world


@pytest.fixture(scope="module")
def replaced():
    """node1 was suspended at node0 and replaced, and the wallet `later` was made afterwards."""
    world = SeededNodeWorld()
    world.first_backup = backup_at(world)
    world.suspend("node1", "node0")
    world.stop("node1")
    world.change_nodes(replacement(world), OPEN, "node0", "node2")
    world.done, world.done_backup = shown(world), backup_at(world)
    world.look_up("client")
    world.make_wallet(1, "later")
    return world


@pytest.fixture
def terminal(monkeypatch):
    """Return the list of the questions that are asked. Each is answered with no."""
    asked = []
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr("click.confirm", lambda question, **more: asked.append(question))
    monkeypatch.setattr(Call, "locate", lambda call, *role, **more: None)
    monkeypatch.setattr(replacing, "read_config", lambda datadir: SimpleNamespace(role="node"))
    return asked


def run_on(world, seat, monkeypatch, *words):
    """Run a member command up to its first deed, and return True if it got that far."""
    deeds = []

    def deed(*args):
        deeds.append(args)
        raise UsageError("stopped")

    voter = SimpleNamespace(roster_store=lambda: world.roster_store(seat))
    monkeypatch.setattr(replacing, "known_roster_store", lambda datadir: world.roster_store(seat))
    monkeypatch.setattr(replacing, "invite_nodes", deed)
    monkeypatch.setattr(commands, "as_voter", lambda call: nullcontext(voter))
    monkeypatch.setattr(commands, "answer_theft", deed)
    run(["member", *words])
    return bool(deeds)


@pytest.mark.parametrize("verb", ["replace", "remove"])
def test_a_repeat_asks_before_it_freezes_or_invites(replaced, terminal, monkeypatch, capsys, verb):
    assert not run_on(replaced, "node0", monkeypatch, verb, "node1", "--stolen")
    said = capsys.readouterr().err
    assert "ALREADY been replaced" in said and "NEW node1" in terminal[0]
    assert said.count("nothing was changed") == 1
    assert run_on(replaced, "node0", monkeypatch, verb, "node2", "--stolen") and len(terminal) == 1


@pytest.mark.parametrize(("seat", "advice"), [("node0", "member refuse"), ("node2", "member approve")])
def test_a_repeat_names_the_open_change_and_holds_up_no_freeze(
    proposed, terminal, monkeypatch, capsys, seat, advice
):
    assert run_on(proposed, seat, monkeypatch, "replace", "node1", "--stolen") and not terminal
    said = capsys.readouterr().err
    assert "ALREADY replaces node1" in said and advice in said


def test_a_short_delay_warns_that_a_node_which_is_switched_off_lengthens_it():
    world = started()
    propose(world, world.node_edits("node0"))
    world.vote(world.roster_store("node0").proposals[world.key("node0")].id, "node1")
    [change] = shown(world).changes
    assert "to do: keep node2 on until then, or approve there" in change_text(change)


@pytest.mark.parametrize("has_coordinator", [True, False])
def test_the_rescue_after_a_theft_listens_only_if_no_coordinator_is_left(has_coordinator):
    advice = _way_out(Secured("savings", (), (), None), has_coordinator=has_coordinator)
    [command] = [row for row in advice.splitlines() if "assent rescue --wallet savings" in row]
    assert command.endswith("RATE" if has_coordinator else "RATE --listen tcp://HOST:PORT")


def test_a_predecessor_is_called_old(proposed, replaced):
    assert "no receipt from node1 (old)" in change_text(shown(proposed).changes[0])
    again = replace(replaced.done, suspended=("node1",))
    assert "suspended at this node: node1 (old)" in [news.text for news in member_news(again)]


def test_nothing_is_called_final_or_done_while_a_change_of_nodes_is_unfinished():
    world = started()
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node1")
    assert "(final)" in members_text(shown(world)) and "upgrade" not in members_text(shown(world))
    propose(world, refreshment(cluster_at(world)))
    text = members_text(shown(world))
    assert "final" not in text and "done" not in text
    assert text.index("approving") < text.index("copy the new backup")


def test_a_backup_speaks_of_shares_only_if_they_changed_and_calls_only_the_present_ones_final(replaced):
    def said_of(backup):
        events = []
        report_epoch(Path("copy"), backup, replaced.roster_store("node0").history, events.append)
        return " ".join(event.describe() for event in events)

    assert said_of(backup_at(replaced, "later")) == ""
    assert "(final)" in said_of(replaced.done_backup) and LIMIT not in said_of(replaced.done_backup)
    assert "(outdated)" in said_of(replaced.first_backup)
    events, copied = [], replaced.done_backup.sharing
    report_shares("vault", copied, events.append, replace(copied, final=False))
    assert "unfinished" in events[0].describe()


def test_thaw_checks_the_wallet_before_it_asks(replaced, terminal, monkeypatch, capsys):
    node = SimpleNamespace(wallets=lambda: call(replaced, "node0", ListWallets()).wallets)
    monkeypatch.setattr(freeze, "Node", lambda datadir: node)
    run(["thaw", "--json", "--wallet", "typo"])
    assert "unknown-wallet" in capsys.readouterr().out and not terminal
    run(["thaw", "--wallet", "later"])
    assert terminal == ["Allow spending from wallet later again?"]


def test_a_threshold_that_is_too_high_names_the_highest(replaced):
    with pytest.raises(UsageError, match="--threshold of at most 3, or add nodes"):
        check_proposal(replaced.roster_store("node0"), refreshment(cluster_at(replaced), "vault", 9), ())


def test_the_line_about_a_spare_says_when_it_must_be_on(replaced):
    edits = replaced.node_edits("node0", spares=["node2"])
    assert "must be on afterwards" in list(lines(edits, replaced.roster_store("node0")))[-1]


def test_untested_shares_come_with_the_command_that_tests_them():
    assert "tested yet; run `assent drill --wallet channels`" in status._drill_lines("channels", None)[0]


def test_a_command_states_the_limit_once(proposed, capsys):
    voter = SimpleNamespace(
        check=lambda edits: None,
        roster_store=lambda: proposed.roster_store("node2"),
        shown=lambda: shown(proposed, "node2"),
        wait=lambda until, seconds: shown(proposed, "node2"),
        propose=lambda edits: bytes.fromhex(shown(proposed).changes[0].id),
    )
    for as_json in (False, True):
        voting.propose(
            Call(Output(as_json=as_json), None, None), voter, proposed.node_edits("node2"), yes=True
        )
        out, err = capsys.readouterr()
        assert (err.count(LIMIT), LIMIT in out) == (1, as_json)


def voter_at(world, seat):
    return SimpleNamespace(
        roster_store=lambda: world.roster_store(seat),
        shown=lambda: shown(world, seat),
        wait=lambda until, seconds: shown(world, seat),
    )


@pytest.fixture(scope="module")
def forgetful():
    """node2 was recovered, and has proposed new shares."""
    world = started()
    world.seats["node2"].disk.append(note(RecoveredRecord(world.now.wall_ms, False)))
    world.restart("node2")
    world.settle(6_000)
    world.change_id = propose(world, refreshment(cluster_at(world)), "node2").hex()
    return world


@pytest.mark.parametrize("seat", ["node1", "node2"])
def test_only_a_recovered_node_is_sent_to_new_words_when_it_approves_or_proposes(
    forgetful, terminal, monkeypatch, capsys, seat
):
    voter = voter_at(forgetful, seat)
    monkeypatch.setattr(commands, "as_voter", lambda call: nullcontext(voter))
    run(["member", "approve", forgetful.change_id])
    before_question = capsys.readouterr().err
    assert terminal == ["Approve this change?"]
    voting.report_outcome(Call(Output(as_json=False), None, None), voter, forgetful.change_id, "proposed")
    for said in (before_question, capsys.readouterr().err):
        assert (f"`assent member replace {seat} --new-words`" in said) == (seat == "node2")
        assert ("first withdraw" in said) == (seat == "node2")


def test_a_node_that_is_not_connected_is_not_called_lost():
    advice, command, _ = absence_warning("home", ["spare"]).split("`")
    assert "air-gapped" in advice and "spare" not in command and "--lost" in command


def test_the_proposer_is_told_first_of_a_recovered_holder_even_if_that_is_off(tmp_path):
    world = SeededNodeWorld()
    assert restored(world, "node0", refreshment(cluster_at(world))) == ()
    (tmp_path / "copy.json").write_bytes(world.backup("node2"))
    recovered(tmp_path, "node", "node2", tmp_path / "copy.json")
    world.take_disk("node2", datadir_in(tmp_path))
    world.settle(60_000)
    world.stop("node2")
    world.restart("node0")
    assert restored(world, "node0", replacement(world, Exit.RETIRED)) == ("node2",)
    renewal = world.node_edits("node0", world.new_node("new2", replaces="node2"), node2=Exit.RENEWED)
    assert restored(world, "node0", renewal) == ()
    world.restart("node2")
    assert restored(world, "node2", refreshment(cluster_at(world))) == ("node2",)


def restored(world, seat, edits):
    return restored_holders(heads_facts(world.node(seat), world.now), world.roster_store(seat), edits)


@pytest.mark.parametrize("is_needed", [False, True])
def test_a_spare_is_offered_only_if_the_others_are_enough(is_needed, monkeypatch):
    world = started()
    edits = replacement(world) if is_needed else world.node_edits("node0")
    said = []
    call = SimpleNamespace(output=SimpleNamespace(talk=said.append))
    voter = SimpleNamespace(roster_store=lambda: world.roster_store("node0"), shown=lambda: shown(world))
    monkeypatch.setattr(voting, "disconnected_nodes", lambda *_: ("node2",))
    monkeypatch.setattr(voting, "phones_of", lambda _: ())
    monkeypatch.setattr("click.confirm", lambda *_, **__: True)
    assert voting.with_offered_spares(call, voter, edits).spares == (
        () if is_needed else (world.key("node2"),)
    )
    assert any("Approve on node2" in line for line in said) is is_needed
