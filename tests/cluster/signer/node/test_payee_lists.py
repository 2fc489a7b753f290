"""A policy with a payee file is evaluated, changed and stored with its list, but announced without it."""

from __future__ import annotations

import os

import pytest
from worlds.changing import HOUR_MS, ChangingWorld
from worlds.spends import STRANGER, payment

from cluster.io.settings.files import profile_of_texts
from cluster.io.storage.schema import MAX_BODY_BYTES
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.changes import ChangeListsProposed
from cluster.protocol.records.journal import PolicyListsRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import note, read
from cluster.signer.judge.profiles import Profiles, Texts
from cluster.signer.node.owner_commands import Answer, NothingToAnswer, PolicyProposed
from policy.comparing.diff import Direction
from policy.profile.payee_lists import MOST_PAYEES, packed, payees_digest

OTHERS = tuple(b"\x00\x14" + bytes([number]) * 20 for number in range(1, 9))
POLICY = """\
schema: 1
name: shop
network: regtest
lists: {{staff: [file:staff.csv#{}]}}
limits: {{amount: {{sent: unlimited}}, fee: {{max: 5_000sat, max_share: unlimited}}, velocity: unlimited}}
change: {{cooldown: 24h, nodes: role1}}
tiers:
  - {{name: pay, when: {{pays_only: [staff, own], listed_for: 1h}}, then: approve}}
"""


def texts(*scripts: bytes) -> Texts:
    """The policy with this list."""
    data = packed(scripts)
    return Texts(POLICY.format(payees_digest(data).hex()), "", ((payees_digest(data), data),))


def propose(world: ChangingWorld, name: str, new: Texts) -> None:
    said = PolicyProposed(new.text, NO_WALLET, new.base, new.payees)
    world.perform(name, world.node(name).answer(said, world.clock(name), world.entropy()))


def paying(world: ChangingWorld, label: str) -> Decision:
    """Return the first node's verdict on a payment to STRANGER."""
    view = world.request(world.wallet, payment(world.wallet, script=STRANGER, label=label))
    assert world.run(lambda: world.node("node0").ticket(view.subject.request_id))
    ticket = world.node("node0").ticket(view.subject.request_id)
    assert ticket is not None
    return ticket.judgement.decision


@pytest.fixture
def world() -> ChangingWorld:
    made = ChangingWorld("")
    made.wallet = made.make_wallet()
    propose(made, "node0", texts(STRANGER, *OTHERS))
    return made


def test_it_judges_by_the_list_also_after_a_restart(world: ChangingWorld) -> None:
    assert paying(world, "young") is Decision.REFUSE, "listed for less than an hour"
    world.wait(2 * HOUR_MS)
    assert paying(world, "first") is Decision.APPROVE
    world.restart("node0")
    world.run(ms=60_000)
    assert paying(world, "second") is Decision.APPROVE


def test_one_payee_fewer_holds_at_once_and_the_others_stay_as_old(world: ChangingWorld) -> None:
    world.wait(2 * HOUR_MS)
    propose(world, "node0", texts(STRANGER, *OTHERS[1:]))
    profiles = world.node("node0").policies.profiles
    assert profiles.version_for(NO_WALLET) == 2
    assert paying(world, "as before") is Decision.APPROVE
    assert OTHERS[0] not in profiles.listed_since(NO_WALLET)
    propose(world, "node0", texts(*OTHERS[1:]))
    assert paying(world, "gone") is Decision.REFUSE
    world.perform("node0", world.node("node0").snapshot(world.clock("node0"), world.entropy()))
    standing = [read(record) for record, _ in world.seats["node0"].chain.standing()]
    assert [one.version for one in standing if isinstance(one, PolicyListsRecord)] == [3], (
        "no start reads old lists"
    )
    world.restart("node0")
    assert paying(world, "still gone") is Decision.REFUSE
    assert OTHERS[1] in world.node("node0").policies.profiles.listed_since(NO_WALLET)


def test_one_payee_more_waits_and_the_others_hear_of_it_without_the_list(world: ChangingWorld) -> None:
    new = b"\x00\x14" + bytes(20)
    propose(world, "node0", texts(STRANGER, new, *OTHERS))
    assert world.kept("node0", ChangeListsProposed)
    pending = world.pending()
    diff = world.node("node0").policies.own.diff(pending)
    assert diff.direction is Direction.LOOSER
    assert "the lists hold 1 more destination; new: bcrt1q" in diff.changes[-1].text
    world.run(ms=60_000)
    [question] = [one for one in world.node("node1").questions(world.now) if one.subject == pending.terms.id]
    assert any("different payees, in a file that is not available" in line for line in question.lines)
    world.restart("node0")
    world.wait(25 * HOUR_MS)
    with pytest.raises(NothingToAnswer, match=r"needs the payee file staff\.csv"):
        world.answer("node1", Answer(pending.terms.id, True, payees=texts(*OTHERS).payees))
    world.answer("node1", Answer(pending.terms.id, True, payees=pending.texts.payees))
    world.run(ms=100)
    assert new in world.node("node0").policies.profiles.listed_since(NO_WALLET)
    propose(world, "node1", texts(STRANGER, new, *OTHERS))
    assert world.complaints("node1") == []


def test_without_its_list_a_policy_is_not_put_in_force(world: ChangingWorld) -> None:
    alone = Texts(texts(*OTHERS[:2]).text)
    with pytest.raises(NothingToAnswer, match="are missing; put them next to the profile"):
        propose(world, "node0", alone)
    known = Texts(texts(STRANGER, *OTHERS).text.replace("24h", "25h"))
    propose(world, "node0", known)  # the active list is available here
    assert world.node("node0").policies.profiles.version_for(NO_WALLET) == 2


def test_a_hundred_thousand_payees_fit_a_record_with_their_dates() -> None:
    many = [b"\x51\x20" + os.urandom(32) for _ in range(MOST_PAYEES)]
    profiles, new = Profiles(profile_of_texts, "regtest"), texts(*many)
    first = profiles.adopt(new, NO_WALLET, at_ms=1, policy_ms=1)
    record = note(first)
    assert len(record.body) < MAX_BODY_BYTES - 2 * 200_000, "with room for the longest texts"
    again = Profiles(profile_of_texts, "regtest")
    entry = read(record)
    assert isinstance(entry, PolicyListsRecord)
    again.apply(entry, NO_WALLET)
    again.settle()
    younger = texts(OTHERS[0], *many[1:])
    again.adopt(younger, NO_WALLET, at_ms=2, policy_ms=2)
    since = again.listed_since(NO_WALLET)
    assert [since.get(one) for one in (many[0], many[1], OTHERS[0])] == [None, 1, 2]
