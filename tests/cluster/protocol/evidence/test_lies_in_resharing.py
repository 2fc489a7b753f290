"""A lie at each message of resharing is named by a file that checks offline, and no file convicts an honest party."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.liars import Liar
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started
from worlds.proofs import convicted, files_of, handler_of

from assent.cli.commands import run
from cluster.protocol.evidence.dealing import KINDS, DealingEvidence
from cluster.protocol.evidence.file import EvidenceError, read_evidence
from cluster.protocol.machine.lie_watch import LIE_PROVEN
from cluster.protocol.members.copies import verified_history
from cluster.protocol.members.dealing_statements import (
    Accused,
    Certified,
    Contributed,
    DealersChosen,
    WalletCopy,
)
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import wrapped
from cluster.protocol.members.statements import (
    ACKNOWLEDGEMENT,
    Countdown,
    Proposal,
    Vote,
    read_statement,
    statement_id,
)
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.file import write_roster_file
from frost.reshare import make_link

ZEROS = bytes(32)


def waiting(world=None, liar="node2"):
    """Return a world in which `node0` and `node1` have linked a change that adds a node. Only `node0` has dealt."""
    world = world or started()
    world.liar = Liar(world, liar)
    world.suspend(liar, "node1")
    world.vote(world.propose_members("node0", world.node_edits("node0", world.new_node("office"))), "node1")
    world.wait(15 * DAY_MS)
    [world.attempt] = attempts(world)
    return world


def attempts(world):
    return list(world.roster_store("node0").dealings.attempts.values())


def topic(world):
    return world.attempt.proposal.id


def dealt(world):
    """Let the liar deal honestly, and return the ids of the chosen contributions."""
    world.liar.says(world.liar.contribution(world.attempt))
    return world.attempt.chosen([world.key("coord")])


def chooses(world, ids):
    forger = world.liar.forger
    choice = forger.signatures.statement(DealersChosen(topic(world), ids), world.seats["coord"].identity)
    forger.deliver("node0", statements=[choice])
    world.settle(6_000)


def invalid_contribution(world):
    world.liar.says(world.liar.contribution(world.attempt, lambda body: body.extend(bytes(33))))


def anothers_contribution(world):
    world.liar.says(
        Contributed(topic(world), world.attempt.contribution(*world.attempt.dealt().values()).raw)
    )


def two_contributions(world):
    world.liar.says(world.liar.contribution(world.attempt), world.liar.wrong_share(world.attempt, "office"))


def wrong_share(world):
    world.liar.says(world.liar.wrong_share(world.attempt, "node1"))


def too_few_chosen(world):
    chooses(world, tuple(world.attempt.dealt().values()))


def one_chosen_twice(world):
    chooses(world, tuple(world.attempt.dealt().values()) * 2)


def invalid_one_chosen(world):
    [invalid] = world.liar.says(Contributed(topic(world), b"x"))
    chooses(world, (*world.attempt.dealt().values(), statement_id(invalid)))


def invalid_certificate(world):
    world.liar.says(Certified(topic(world), dealt(world), ZEROS, bytes(64)))


def false_certificate(world):
    world.liar.says(world.liar.certified(world.attempt, dealt(world), ZEROS))


def two_certificates(world):
    ids = dealt(world)
    true = world.attempt.certificates()[world.key("node0")].transcript
    world.liar.says(*(world.liar.certified(world.attempt, ids, transcript) for transcript in (true, ZEROS)))


def false_copy(world):
    [(_, true)] = world.roster_store("node0").dealings.copies(world.attempt.target.key_id)
    world.liar.says(replace(true, charter=encode(replace(world.wallet.charter, name="other"))))


LIES = [
    (invalid_contribution, "contribution-invalid"),
    (anothers_contribution, "contribution-invalid"),
    (two_contributions, "contribution-twice"),
    (wrong_share, "share-wrong"),
    (too_few_chosen, "choice-malformed"),
    (one_chosen_twice, "choice-malformed"),
    (invalid_one_chosen, "choice-malformed"),
    (invalid_certificate, "certificate-invalid"),
    (false_certificate, "certificate-false"),
    (two_certificates, "certificate-twice"),
    (false_copy, "wallet-copy-false"),
]


def notices(world, seat):
    return [notice for notice in world.seats[seat].told if notice.code == LIE_PROVEN]


@pytest.mark.parametrize(("lie", "code"), LIES, ids=[lie.__name__ for lie, _ in LIES])
def test_a_lie_convicts_its_author_and_nobody_else(lie, code):
    world = waiting()
    lie(world)
    liar = "coord" if code == "choice-malformed" else "node2"
    for seat in ("node0", "node1", "coord"):
        files = files_of(world, seat)
        assert convicted(world, files[code]) == liar
        assert len(notices(world, seat)) == len(files) and world.key(liar) in {
            n.subject for n in notices(world, seat)
        }
    evidence = read_evidence(files[code])
    for seat in world.seats.keys() - {liar, "node2"}:
        assert not any(
            convicted(world, replace(evidence, accused=world.key(seat), kind=kind)) for kind in KINDS
        )
    assert not convicted(world, replace(evidence, statements=evidence.statements[:-1]))


@pytest.fixture(scope="module")
def replaced():
    """`node2` has dealt a wrong share, and a node of the same name has then taken its place."""
    world = waiting()
    wrong_share(world)
    world.before = handler_of(world, "node0").handle({}).evidence
    world.restart("node0")
    world.settle(6_000)
    world.admit_node("office", OPEN)
    edits = world.node_edits("node0", world.new_node("new", replaces="node2"), node2=Exit.STOLEN)
    world.change_nodes(edits, OPEN, "node0", "node1", "office")
    world.settle(20_000)
    assert world.is_final("node0", world.wallet)
    for seat in ("node0", "coord"):
        world.snapshot(seat)
        world.restart(seat)
    world.settle(6_000)
    world.file = files_of(world, "node0")["share-wrong"]
    return world


def test_evidence_outlasts_the_attempt_the_liar_a_snapshot_and_a_restart(replaced):
    world = replaced
    assert not list(world.roster_store("node0").dealings.live())
    for seat in ("node0", "coord"):
        [shown] = handler_of(world, seat).handle({}).evidence
        assert (shown.id, shown.about) == (world.before[0].id, f"node2 (old, {world.key('node2').hex()[:8]})")
        assert convicted(world, files_of(world, seat)["share-wrong"]) == "node2"
        assert len(notices(world, seat)) == 1


def test_a_later_node_that_lies_in_a_later_epoch_is_named():
    world = started()
    world.stop("node2")
    edits = world.node_edits("node0", world.new_node("new", replaces="node2"), node2=Exit.LOST)
    world.change_nodes(edits, OPEN, "node0", "node1")
    invalid_contribution(waiting(world, "new"))
    evidence = read_evidence(files_of(world, "coord")["contribution-invalid"])
    assert convicted(world, evidence) == "new"
    assert not convicted(world, replace(evidence, links=evidence.links[:-1]))


def test_two_contributions_before_the_roster_link_convict():
    world = started()
    world.stop("node1")
    liar = Liar(world, "node2")
    world.propose_members(
        "node0", world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.LOST)
    )
    [attempt] = attempts(world)
    liar.says(liar.contribution(attempt), liar.wrong_share(attempt, "new"))
    assert (
        not attempt.is_linked and convicted(world, files_of(world, "node0")["contribution-twice"]) == "node2"
    )


def test_a_node_that_acknowledged_two_rivals_is_named():
    world = started()
    liar, links = Liar(world, "node2"), []
    for _ in range(2):  # the liar holds back its certificate both times
        world.vote(world.propose_members("node0", world.node_edits("node0")), "node1")
        world.wait(15 * DAY_MS)
        [attempt] = attempts(world)
        chosen = [attempt.contribution(key) for key in attempt.chosen([])]
        transcript, own = liar.vault.certify(0, attempt.parent.public, attempt.proposal, chosen)
        link = make_link(transcript, chosen, [*(c.certificate for c in attempt.certificates().values()), own])
        signed = liar.forger.signatures.sign(ACKNOWLEDGEMENT, transcript.id, world.seats["node2"].identity)
        links.append(replace(wrapped(attempt.target, link), acknowledgements=(signed,)))
    liar.forger.deliver("node0", links)
    world.settle(12_000)
    evidence = read_evidence(files_of(world, "node0")["acknowledged-rivals"])
    assert convicted(world, evidence) == "node2" and len(notices(world, "node0")) == 1
    everything = replace(evidence, links=tuple(world.roster_store("node0").history.all_links()))
    assert not convicted(world, replace(everything, accused=world.key("node0")))
    assert not convicted(world, replace(evidence, links=evidence.links[:-1]))


# Honest parties.


def test_a_false_accusation_convicts_nobody():
    world = waiting()
    attempt, liar = world.attempt, world.liar
    [honest] = attempt.dealt().values()
    opening = liar.vault.accuse(0, attempt.proposal, attempt.contribution(honest))
    other_point = opening[:1] + world.wallet.charter.members[0].host_pubkey + opening[34:]
    for proof in (opening, other_point, bytes(98)):
        [accusation] = liar.says(Accused(topic(world), honest, proof))
        for seat in ("node0", "node2"):
            statements = (attempt.said[honest].statement, accusation)
            assert not convicted(world, claim(world, "share-wrong", seat, attempt, statements))
    assert not files_of(world, "node0") and not notices(world, "node0")


def claim(world, kind, seat, attempt, statements):
    links = tuple(world.roster_store("node0").history.all_links())
    ids = attempt.parent.id, attempt.target.id
    return DealingEvidence(kind, world.key(seat), encode(world.roster), links, *ids, tuple(statements))


@pytest.mark.parametrize("is_from_seed", [False, True], ids=["old disk", "seed"])
def test_a_restored_node_deals_the_same_bytes_again(is_from_seed):
    world = waiting()
    seat, first = world.seats["node0"], world.attempt.dealt()
    del seat.disk[[record.kind for record in seat.disk].index("share-dealt") :]
    seat.disk += [note(RecoveredRecord(world.now.wall_ms, confirmed=False))] * is_from_seed
    world.vouched = True
    world.restart("node0")
    world.settle(12_000)
    assert any(record.kind == "share-dealt" for record in seat.disk) and attempts(world)[0].dealt() == first
    assert not KINDS.keys() & {shown.code for shown in handler_of(world, "coord").handle({}).evidence}


def test_a_coordinator_may_choose_again_and_need_not_foresee_a_lie():
    world = waiting()
    ids = dealt(world)
    chooses(world, ids[::-1])
    world.liar.says(world.liar.wrong_share(world.attempt, "office"))
    assert len(list(world.attempt.of_kind(DealersChosen))) == 2
    assert files_of(world, "node0").keys() == {"contribution-twice"}


def test_a_copy_without_acknowledgements_is_no_lie():
    world = waiting()
    [(_, true)] = world.roster_store("node0").dealings.copies(world.attempt.target.key_id)
    world.liar.says(replace(true, acks=()))
    assert len(list(world.roster_store("node0").dealings.copies(world.attempt.target.key_id))) == 2
    assert not files_of(world, "node0")


def test_no_mixture_of_honest_statements_about_two_keys_and_two_changes_convicts():
    world = started()
    world.make_wallet(1, "other")
    for seat in ("office", "shop"):
        world.change_nodes(world.node_edits("node0", world.new_node(seat)), OPEN, "node0", "node1", "node2")
    history = world.roster_store("node0").history
    stored = (read(r).statement for r in world.seats["coord"].disk if r.kind == "member-statement")
    said = [one for one in stored if not isinstance(read_statement(one), Proposal | Vote | Countdown)]
    assert {type(read_statement(one)) for one in said} == {Contributed, DealersChosen, Certified, WalletCopy}
    assert not files_of(world, "coord") and not notices(world, "coord")
    own = [one for one in said if one.author in {world.key("node0"), world.key("coord")}]
    topics = {read_statement(one).topic for one in said}
    groups = [own, *([one for one in said if read_statement(one).topic == key] for key in topics)]
    base = DealingEvidence("", ZEROS, encode(world.roster), tuple(history.all_links()), ZEROS, ZEROS, ())
    with pytest.MonkeyPatch.context() as patch:  # the links are the same every time, and slow to verify
        patch.setattr("cluster.protocol.evidence.dealing._history", lambda _: history)
        for epoch in (e for chain in history.shares.values() for e in chain.epochs.values() if e.parent):
            for statements in (*groups, *((one,) for one in own)):
                evidence = replace(
                    base, parent=epoch.parent.id, target=epoch.target.id, statements=tuple(statements)
                )
                for kind in KINDS:
                    accused = world.key("coord" if kind == "choice-malformed" else "node0")
                    assert not convicted(world, replace(evidence, kind=kind, accused=accused))


def test_a_forged_link_that_gives_a_later_node_another_host_key_does_not_convict_it():
    world = started()
    office = world.new_node("office")
    world.change_nodes(world.node_edits("node0", office), OPEN, "node0", "node1")
    world.look_up("client")
    world.roster, first = world.client.roster, world.roster
    charter, world.roster = world.charter(1, "later"), first
    world.charter = lambda *_: charter
    later = world.make_wallet(1, "later")
    world.change_nodes(world.node_edits("node0", office=Exit.RETIRED), OPEN, "office", "node0", "node1")
    epoch = world.shares("node0", later).current
    proposal, true_links = (
        epoch.parent.proposal_for(epoch.target),
        list(world.roster_store("node0").history.links.values()),
    )
    vault, wallet = world.seats["office"].vault, later.origin
    body = Contributed(proposal.id, vault.deal(wallet, epoch.parent.public, proposal))

    forger, forged, links = Forger(world, ["node0", "node1", "node2"]), verified_history(first), []
    wrong = replace(office.entry, host_pubkeys=world.new_node("other").entry.host_pubkeys)
    edits = replace(read_statement(true_links[0].proposal).edits, nodes=(replace(office, entry=wrong),))
    for statement in (forger.proposal("node0", edits), true_links[1].proposal):
        links.append(replace(forger.link(statement, forged.current), acknowledgements=()))
        forged.add(links[-1])
    assert epoch.target.id in forged.targets

    def evidence(body, links):
        said = forger.signatures.statement(body, world.seats["office"].identity)
        ids = epoch.parent.id, epoch.target.id
        return DealingEvidence(
            "contribution-invalid", world.key("office"), encode(first), tuple(links), *ids, (said,)
        )

    assert not convicted(world, evidence(body, links))
    assert (
        convicted(world, evidence(replace(body, contribution=b"\0" + body.contribution[1:]), true_links))
        == "office"
    )


# Altered files.


def test_an_altered_file_convicts_nobody(replaced):
    world, evidence = replaced, read_evidence(replaced.file)
    dealing, accusation = evidence.statements
    elsewhere = Forger(world, [], origin=b"x" * 32).signatures.statement(
        read_statement(dealing), world.seats["node2"].identity
    )
    link = evidence.links[0]
    wrong = (
        {"statements": (dealing,)},
        {"statements": (accusation,)},
        {"statements": (elsewhere, accusation)},
        {"statements": (replace(dealing, signature=bytes(64)), accusation)},
        {"statements": (dealing, accusation, link.proposal)},
        {"statements": (dealing, accusation, replace(dealing, author=world.key("node0")))},
        {
            "statements": (
                dealing,
                Forger(world, []).signatures.statement(
                    Certified(topic(world), (ZEROS,), ZEROS, bytes(64)), world.seats["client"].identity
                ),
            )
        },
        {"links": ()},
        {"links": (replace(link, signatures=link.signatures[:1]),)},
        {"parent": ZEROS},
        {"target": world.shares("node0", world.wallet).current.target.id},
        {"roster": encode(replace(world.roster, cluster_id=ZEROS))},
        {"roster": b""},
        {"accused": world.key("new")},
        {"kind": "psig-invalid"},
    )
    assert convicted(world, evidence) == "node2"
    for change in wrong:
        assert not convicted(world, replace(evidence, **change)), change


@settings(max_examples=200, deadline=None)
@given(data=st.data())
def test_no_file_crashes_the_reader(replaced, data):
    file = bytearray(replaced.file)
    for _ in range(data.draw(st.integers(1, 3))):
        file[data.draw(st.integers(0, len(file) - 1))] = data.draw(st.sampled_from(b'0123456789abcdef"[\xff'))
    try:
        assert convicted(replaced, bytes(file)) in {"", "node2"}
    except EvidenceError:
        return


def test_a_stored_file_is_read_and_an_unknown_version_is_named(replaced):
    stored = json.loads(replaced.file) | {"upgrade Assent if it cannot read version": 3}
    assert read_evidence(json.dumps(stored).encode()) == read_evidence(replaced.file)
    with pytest.raises(EvidenceError, match="unsupported evidence format assent-evidence 4"):
        read_evidence(json.dumps(json.loads(replaced.file) | {"version": 4, "more": 1}).encode())


def test_the_command_names_the_liar_by_name_and_key(replaced, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 8 * 1024 * 1024)
    file, roster = tmp_path / "proof.json", tmp_path / "roster.json"
    file.write_bytes(replaced.file)
    roster.write_bytes(write_roster_file(replaced.roster))
    assert run(["evidence", "verify", str(file), "--roster", str(roster)]) == 0
    out = capsys.readouterr().out
    assert "node node2, share-wrong" in out and replaced.key("node2").hex() in out
    for change, code in (
        ({"accused": replaced.key("new").hex()}, 7),
        ({"accused": "00"}, 2),
        ({"version": 2}, 2),
    ):
        file.write_text(json.dumps(json.loads(replaced.file) | change))
        assert run(["evidence", "verify", str(file)]) == code
        assert len(capsys.readouterr().err.splitlines()) == 1
