"""A phone is told of proposed payees and policy changes, shows every address, and answers them."""

from base64 import b64encode

import pytest
from worlds.members import MemberWorld
from worlds.pairings import raises_code
from worlds.seated_phone import SECRET, SeatedPhone, rings
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, PEOPLE, Proposing, address

from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.io.settings.payee_files import with_payee_lists
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import PolicyProposed
from taproot import Network


class Company(Proposing, MemberWorld):
    def looser(self, node, text, payees=()):
        self.answer(node, PolicyProposed(text, NO_WALLET, payees=payees))
        self.run(ms=7_000)
        return self.node(node).policies.own.pending[NO_WALLET]


@pytest.fixture
def seated(monkeypatch):
    phones = []

    def seat(name, policy=COMPANY):
        world = Company(policy, people=PEOPLE)
        phones.append(phone := SeatedPhone(world, name, monkeypatch))
        world.wallet = world.make_wallet()
        phone.open()
        world.run(ms=1_000)
        return world, phone

    yield seat
    for phone in phones:
        phone.close()


def listing(*addresses, policy=COMPANY):
    return policy.replace("    - own\n", "".join(f"    - {to}\n" for to in ("own", *addresses)), 1)


def test_a_treasurer_is_told_of_a_payee_and_consents_with_the_passkey(seated):
    world, phone = seated("ben")
    payee = world.propose_payee("ann")
    assert payee in rings(world, "ben")
    world.run(ms=6_000)
    [shown] = phone.asks("pending")["pending"]
    assert (shown["kind"], shown["addresses"], shown["missing"]) == ("payee", [ACME], ["ben or cara"])
    with pytest.raises(AuthenticationError):
        phone.asks("answer", id=payee.hex(), yes=True)
    with raises_code(StateError, "request-closed"):
        phone.asks("answer", id=payee.hex()[:16], yes=True, proven=True)
    assert phone.asks("answer", id=payee.hex(), yes=True, proven=True)["about"]["is_undelivered"]
    world.run(ms=6_000)
    assert phone.asks("pending")["pending"] == [] and not rings(world, "ben")
    assert [one["is_undelivered"] for one in phone.asks("payees")["payees"]] == [False]
    world.stop("ben")
    world.wait(COOLDOWN_MS)
    assert world.listing() == set(world.node_names)


@pytest.mark.parametrize("seat", ["ben", "node1"])
def test_a_phone_proposes_a_payee_to_all_nodes(seated, seat):
    world, phone = seated(seat)
    world.run(ms=12_000)
    wallet = world.wallet.charter.name
    with raises_code(UsageError, "invalid-address"):
        phone.does(phone.phone.propose_payee(wallet, ACME[:-1], "acme", SECRET))
    typed = wallet, f"bitcoin:{ACME.upper()}", " Acme  Ltd"
    assert phone.does(phone.phone.propose_payee(*typed, None)) == {"to": ACME, "name": "Acme Ltd"}
    assert phone.asks("payees")["payees"] == []
    phone.does(phone.phone.propose_payee(*typed, SECRET))
    world.run(ms=6_000)
    [shown] = phone.asks("payees")["payees"]
    assert (shown["addresses"], {node["state"] for node in shown["nodes"]}) == ([ACME], {"pending"})


def test_a_treasurer_refuses_a_payee_without_the_passkey(seated):
    world, phone = seated("ben")
    payee = world.propose_payee("ann")
    world.run(ms=6_000)
    phone.asks("answer", id=payee.hex(), yes=False)
    world.run(ms=6_000)
    assert {state for state, _ in world.ends(payee)} == {"cancelled"}
    assert phone.asks("payees")["payees"] == []


def test_a_phones_node_asks_its_owner_about_a_payee_that_both_treasurers_want(seated):
    world, phone = seated("node1")
    payee = world.propose_payee("ann")
    world.reply(payee, "ben")
    world.run(ms=12_000)
    assert [one["id"] for one in phone.asks("payees")["payees"]] == [payee.hex()]
    world.stop("node1")
    world.wait(COOLDOWN_MS)
    assert rings(world, "node1")
    phone.open()
    world.run(ms=12_000)
    [shown] = phone.asks("pending")["pending"]
    assert shown["is_asked"] and ACME not in phone.asks("policy")["policies"][0]["text"]
    phone.asks("answer", id=payee.hex(), yes=True, proven=True)
    assert ACME in phone.asks("policy")["policies"][0]["text"]


def test_a_treasurers_consent_to_a_change_is_repeated_until_the_node_has_it(seated):
    world, phone = seated("ben")
    pending = world.looser("node0", listing(ACME))
    [shown] = phone.asks("pending")["pending"]
    assert [(one["to"], one["change"]) for one in shown["destinations"]] == [(ACME, "added")]
    with pytest.raises(AuthenticationError):
        phone.asks("answer", id=shown["id"], yes=True)
    world.hook = lambda envelope: [] if envelope.kind is Kind.BOARD else [envelope]
    phone.asks("answer", id=shown["id"], yes=True, proven=True)
    phone.open()
    world.run(ms=6_000)
    assert (
        phone.asks("status")["policy_changes"][0]["is_undelivered"] and world.key("ben") not in pending.agreed
    )
    world.hook = lambda envelope: [envelope]
    world.run(ms=11_000)
    [shown] = phone.asks("status")["policy_changes"]
    assert (shown["is_undelivered"], shown["can"]) == (False, ["cancel"]) and world.key(
        "ben"
    ) in pending.agreed
    phone.asks("answer", id=shown["id"], yes=False)
    world.run(ms=6_000)
    assert not world.node("node0").policies.own.pending and phone.asks("status")["policy_changes"] == []


def test_a_long_list_is_read_in_parts_before_a_consent(seated):
    policy = COMPANY.replace("change: {people", "change: {nodes: [role1], people")
    world, phone = seated("node1", policy)
    added = [address(number) for number in range(1, 701)]
    world.looser("node0", listing(*added, policy=policy))
    [shown] = phone.asks("pending")["pending"]
    assert shown["more_destinations"]
    read = []
    while len(read) < len(added):
        part = phone.asks("review-policy", id=shown["id"], skip=len(read))
        read += [one["to"] for one in part["destinations"]]
        assert 0 < len(part["destinations"]) < len(added) == len(read) + part["more_destinations"]
    assert sorted(read) == sorted(added)
    assert phone.asks("answer", id=shown["id"], yes=True, has_read_all=True, proven=True)["answered"]


@pytest.mark.parametrize("name", ["ben", "node1"])
def test_a_consent_to_a_payee_file_needs_that_very_file(seated, tmp_path, name):
    policy = COMPANY.replace("change: {people", "change: {nodes: [role1], people")
    world, phone = seated(name, policy)
    staff = [address(number) for number in range(1, 701)]
    (tmp_path / "staff.csv").write_text("\n".join(staff))
    pending = world.looser(
        "node0", *with_payee_lists(listing("file:staff.csv", policy=policy), tmp_path, Network.REGTEST)
    )
    change = pending.terms.id.hex()

    def review(rows):
        data = b64encode("\r\n".join(rows).encode("utf-8-sig")).decode()
        return phone.asks("review-files", id=change, files=[{"name": "copy.csv", "data": data}])

    with raises_code(UsageError, "payee-list-changed"):
        review(staff[1:])
    with raises_code(UsageError, "invalid-field"):
        phone.asks("review-files", id=change, files="staff.csv")
    shown = review(staff)
    assert sorted(one["to"] for one in shown["destinations"]) == sorted(staff)
    with pytest.raises(StateError, match=r"staff\.csv"):
        phone.asks("answer", id=change, yes=True, proven=True)
    phone.asks("answer", id=change, yes=True, payees=shown["payees"], proven=True)
    world.run(ms=6_000)
    assert world.key(name) in pending.agreed


@pytest.mark.parametrize("seat", ["ben", "node1"])
def test_a_phone_removes_a_payee_from_all_nodes_only_with_the_passkey(seated, seat):
    world, phone = seated(seat, listing(ACME))
    world.run(ms=6_000)
    with raises_code(UsageError, "unknown-payee"):
        phone.asks("find-payee", payee="Nobody", wallet="")
    assert phone.asks("find-payee", payee=ACME, wallet="") == {"addresses": [ACME], "name": ""}
    with pytest.raises(AuthenticationError):
        phone.asks("remove-payee", addresses=ACME, name="", wallet="")
    removal = phone.asks("remove-payee", addresses=ACME, name="", wallet="", proven=True)
    assert (removal["kind"], removal["is_enough"]) == ("payee-removal", False)
    world.run(ms=12_000)
    if seat == "node1":  # here only treasurers may cancel another node's changes
        assert world.listing() == {"node0", "node2"}
        world.reply(bytes.fromhex(removal["id"]), "ann")
        world.run(ms=12_000)
    [removal] = phone.asks("find", prefix=removal["id"])["found"]
    assert (removal["unconfirmed"], removal["is_enough"]) == ([], True)
    assert world.listing() == set()
