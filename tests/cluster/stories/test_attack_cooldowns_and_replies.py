"""Attacks on policy changes and on approvers' replies, all of which must fail."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from worlds.absences import cut_off, drop
from worlds.changing import HOUR_MS, OWNER_ALONE, WITH_NODES, ChangingWorld
from worlds.company import Company
from worlds.policed import kept_policy
from worlds.wire import Envelope

from assent.cli.commands import run
from cluster.io.storage.datadir import DataDir
from cluster.process.party import active_policies, opened
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import MessageSigner, encode
from cluster.protocol.messages.hello import RELEASE_ID
from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Hello, Kind, Status
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.wallets.scheme_table import SCHEMES

DAY_MS = 24 * HOUR_MS


# A cooldown that started by a clock which only the owner confirmed.


def proposed_by_a_clock_that_lags(world: ChangingWorld) -> None:
    """Restart after three days with the clock unchanged, and have the owner confirm it and propose a change."""
    world.make_wallet()
    world.stop("node0")
    world.run(ms=1_000)
    world.restart("node0")
    for name in ("node1", "node2"):
        world.stop(name)
    world.confirm_clock()
    world.loosen()
    world.jump(3 * DAY_MS)
    for name in ("node1", "node2"):
        world.restart(name)


def test_peers_who_correct_a_lagging_clock_shorten_no_cooldown() -> None:
    world = ChangingWorld()
    proposed_by_a_clock_that_lags(world)
    world.run(ms=120_000)
    assert not world.watch.judges["node0"].clock_in_doubt
    assert world.limit() == "50_000sat"
    world.wait(DAY_MS + HOUR_MS)
    assert world.limit() == "60_000sat"


def test_a_cooldown_that_peers_corrected_counts_what_they_vouch_for_afterwards() -> None:
    world = ChangingWorld()
    proposed_by_a_clock_that_lags(world)
    world.restart("node0")
    assert not world.cooldown_start().sure, "remembered"
    world.run(ms=120_000)
    assert world.limit() == "50_000sat"
    assert world.cooldown_start().sure
    world.stop("node0")
    world.advance(DAY_MS + HOUR_MS)
    world.restart("node0")
    assert world.cooldown_start().sure, "remembered too"
    assert world.run(lambda: world.limit() == "60_000sat", ms=60_000)


# Approvers.


def told(company: Company, kind: Kind, body: Status | Hello) -> None:
    """Send ann this claim from the coordinator, true or not."""
    world, request_id = company.world, company.request_id
    coord, ann = world.seats["coord"].identity, world.seats["ann"].identity.public
    message_signer = MessageSigner(coord, world.roster.cluster_id, world.entropy()[:16])
    signed = message_signer.send(
        kind,
        ann,
        body,
        request_id=request_id,
        session_id=RELEASE_ID,
        expires_at_ms=world.now.wall_ms + 60_000,
    )
    step = world.person("ann").receive(
        coord.public, signed.letter, signed.signature, world.now, world.entropy()
    )
    world.perform("ann", step)


@pytest.mark.parametrize("yes", [True, False])
def test_that_it_is_signed_already_excuses_no_coordinator_that_held_a_rejection_back(yes: bool) -> None:
    """The approver must not be told of success when no node has the rejection."""
    company = Company()
    world = company.world
    world.person("ann").look(None, world.now, world.entropy())
    assert world.run(lambda: company.request_id in world.person("ann").views)
    world.hook = lambda envelope: [envelope] if envelope.kind not in (Kind.PERSON_RELAY, Kind.BOARD) else []
    world.says("ann", company.request_id, yes)
    world.run(ms=3_000)
    view = world.person("ann").views[company.request_id]
    assert not view.is_delivered
    told(company, Kind.STATUS, Status("final", (), ()))
    assert (view.state, view.acknowledged_nodes()) == ("final", ())
    assert view.is_delivered is yes


def test_a_rejection_that_two_of_three_nodes_have_stops_it() -> None:
    company = Company()
    company.says("ann", False)
    assert company.world.person("ann").views[company.request_id].is_delivered


def test_nothing_is_said_by_a_clock_that_is_ahead() -> None:
    """A reply that no node accepts must not block the approver's later replies about the spend, including a
    rejection.
    """
    company = Company()
    world = company.world
    world.person("ann").look(None, world.now, world.entropy())
    assert world.run(lambda: company.request_id in world.person("ann").views)
    for ahead_ms in (DAY_MS, 0):
        clock_ms = world.now.wall_ms - ahead_ms
        told(company, Kind.HELLO, Hello(PROTOCOL_VERSION, SCHEMES, NO_ID, 0, NO_ID, clock_ms, ()))
        if ahead_ms:
            with pytest.raises(ValueError, match="ahead of the coordinator"):
                world.person("ann").says(company.request_id, False, world.now, world.entropy())
    company.says("ann", False)


# Announcements that the coordinator withholds.


def test_an_announcement_that_was_held_back_replaces_no_newer_one() -> None:
    """Replaying an old announcement last must not prevent cancelling the pending change."""
    world = ChangingWorld(WITH_NODES)
    cut_off(world, "node1")
    old = world.loosen(policy=WITH_NODES).terms.id
    world.run(ms=60_000)
    world.propose_policy("node0", WITH_NODES.replace("50_000sat", "90_000sat"))
    new = world.pending().terms.id
    for change_id in (new, old):
        [proposal] = world.node("node0").board.on(StatementKind.POLICY_PROPOSAL, change_id)
        world.carry("node1", proposal.signed)
    assert world.node("node1").policies.heard.heard[new].state == "pending"
    drop(world)
    world.run(ms=11_000)
    heard = world.node("node1").policies.heard.heard
    assert {i: one.state for i, one in heard.items()} == {old: "replaced", new: "pending"}
    world.restart("node1")
    world.decide("node1", new, False)
    assert world.node("node0").policies.own.ended[new].code == "cancelled"


# A profile of one wallet that no longer loads.


def test_a_profile_of_one_wallet_that_no_longer_loads_may_be_replaced_at_rest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The node must still start, because replacing the profile needs a running node."""
    monkeypatch.chdir(tmp_path)
    Path("pass").write_text("correct horse\n")
    Path("pass").chmod(0o600)
    Path("alone.yaml").write_text(OWNER_ALONE)
    init = ["init", "--role", "node", "--name", "home", "--datadir", "home", "--kdf-memory", "19"]
    assert run([*init, "--passphrase-file", "pass", "--policy", "alone.yaml"]) == 0
    charter = ChangingWorld().charter()
    set_it = ["policy", "set", "alone.yaml", "--wallet", charter.name, "--datadir", "home"]
    datadir = DataDir(tmp_path / "home", "regtest")
    for text, code, version in (("", 3, 0), (OWNER_ALONE, 3, 0), ("schema: 9\n", 0, 5)):
        with opened(datadir, "node") as party:
            if not text:
                party.append_records(WalletRecord(1, encode(charter), b""), wallet_id=charter.wallet_id)
            else:
                party.append_records(kept_policy(text, 1, version=4), wallet_id=charter.wallet_id)
        capsys.readouterr()
        assert run([*set_it, "--passphrase-file", "pass", "--json"]) == code
        out, err = capsys.readouterr()
        if code:
            assert "start it" in err
        else:
            assert json.loads(out)["version"] == version
    with opened(datadir, "node") as party:
        assert active_policies(party)[charter.wallet_id].version == 5
    assert run([*set_it[:3], "--wallet", "none", *set_it[5:], "--passphrase-file", "pass"]) == 3


def test_a_coordinator_that_starts_all_the_time_is_not_told_all_the_time() -> None:
    """Otherwise each 200-byte greeting would be answered with half a megabyte."""
    world = ChangingWorld()
    world.loosen()
    coord, boots = world.identity("coord"), range(20)
    seen: list[Envelope] = []

    def watching(envelope: Envelope) -> list[Envelope]:
        seen.extend([envelope] if b"60_000sat" in envelope.letter else [])
        return [envelope]

    world.hook = watching
    for after_ms, told_of in ((0, 0), (31_000, 0)):
        world.advance(after_ms)
        seen.clear()
        for _ in boots:
            hello = Hello(PROTOCOL_VERSION, SCHEMES, NO_ID, 0, NO_ID, world.now.wall_ms, ())
            signed = world.letter(coord, Kind.HELLO, hello, to="node0")
            world.deliver(Envelope("coord", "node0", signed.letter, signed.signature))
        assert len(seen) == told_of
