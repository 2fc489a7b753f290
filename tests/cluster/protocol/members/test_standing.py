"""Each key has one standing in a wallet, and the manual's table says what it may do."""

from pathlib import Path

import pytest
from worlds.audited_worlds import log_of
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started

from cluster.features.audit import Run
from cluster.features.audit.standing import Standing as AuditedMembers
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import note
from cluster.protocol.roster.roster import Standing

MANUAL = Path(__file__).parents[4] / "docs/internals/members.md"


def replaced(way):
    """Return a 2-of-3 in which node0 has been replaced by a node that has not started."""
    world = started(policy=OPEN)
    edits = world.node_edits("node1", world.new_node("new", replaces="node0"), node0=way)
    world.vote(world.propose_members("node1", edits), "node2")
    world.wait(15 * DAY_MS)
    return world


@pytest.mark.parametrize(
    ("way", "expected"),
    [(Exit.RETIRED, Standing.RETIRING), (Exit.RENEWED, Standing.LEAVING), (Exit.LOST, Standing.REMOVED)],
)
def test_the_way_in_which_a_node_leaves_decides_its_standing(way, expected):
    world = replaced(way)
    roster = world.node("node1").roster
    for scope in (None, NO_ID, world.wallet.wallet_id):
        keys = world.key("node0"), world.key("node2"), b"?" * 32
        assert [roster.standing(key, scope) for key in keys] == [expected, Standing.MEMBER, Standing.STRANGER]


@pytest.mark.parametrize("standing", Standing)
def test_the_manual_shows_what_each_standing_may_do(standing):
    [row] = [
        line for line in MANUAL.read_text().splitlines() if line.startswith(f"| {standing.name.lower()} |")
    ]
    rights = standing.may_connect, standing.may_act, standing.may_consent
    assert row.endswith("".join("| yes " if right else "| no " for right in rights) + "|")


def test_the_audit_counts_a_retiring_nodes_consent_no_more_than_a_node_does():
    world = replaced(Exit.RETIRED)
    logs = [
        log_of("node1", world.key("node1"), world.seats["node1"].disk),
        log_of("roster", world.key("client"), [note(RosterRecord(0, encode(world.roster)))]),
    ]
    run = Run.of(logs, [], profile_of_texts)
    audited = AuditedMembers(run, world.key("node1"))
    [chain] = run.chains_of(world.key("node1"))
    for entry in chain.entries:
        audited.apply(entry)
    wallet_id = world.wallet.wallet_id
    assert audited.roster_store.roster.standing(world.key("node0"), wallet_id) is Standing.RETIRING
    assert [audited.counts(world.key(name), wallet_id) for name in ("node0", "node2")] == [False, True]
