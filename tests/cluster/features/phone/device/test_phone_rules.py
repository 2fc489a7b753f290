"""A treasurer's phone shows the nodes' policies, and no answer keeps it from approving or freezing."""

import asyncio
from pathlib import Path

import pytest
from btclib_wallet.descriptors import add_checksum
from profiles.shipped import texts
from worlds.members import DAY_MS, MemberWorld
from worlds.pairings import raises_code
from worlds.seated_phone import SeatedPhone
from worlds.spends import STRANGER, payment
from worlds.suppliers import ACME, COMPANY, PEOPLE, address

from cluster.admin.policy.node_policies import NodePolicy
from cluster.errors import AuthenticationError, PeerError, UsageError
from cluster.features.phone.device.acts import ACTS, Call
from cluster.features.phone.device.approver import person_policies
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.changes.policy_answers import ActivePolicy

XPUB = "tpubD6NzVbkrYhZ4WaWSyoBvQwbpLkojyoTZPRsgXELWz3Popb3qkjcJyJUGLnL4qHHoQvao8ESaAstxYSnhyswJ76uZPStJRJCTKvosUCJZL5B"
CONFIGS = Path(__file__).parents[5] / "configs"


def listing(*items, tiers=0, then="approve"):
    rules = (
        f"  - {{name: t{n}, when: {{pays_only: [suppliers, memo]}}, then: {then}}}\n" for n in range(tiers)
    )
    text = COMPANY.replace("    - own\n", "".join(f"    - {item}\n" for item in ("own", *items)), 1)
    return text.replace("\ntiers:\n", "\ntiers:\n" + "".join(rules), 1)


def scripts(count):
    return [f"script:{n:04x}" for n in range(count)]


def descriptor(path="/0/*", first=0, last=999):
    return f'{{descriptor: "{add_checksum(f"wpkh({XPUB}{path})")}", first: {first}, last: {last}}}'


def explained(text, base=None):
    return person_policies.explain_within_limits(NodePolicy("node0", 1, None, 0, text, base))


class Reader(SeatedPhone):
    """A phone whose pauses pass in the world's time."""

    def begin(self, wallet=""):
        self.host.pause = self._pause
        task = self._loop.create_task(ACTS["node-policies"](self.phone, Call({"wallet": wallet}, None, b"")))
        self.does(asyncio.sleep(0))
        return task

    def finish(self, task):
        assert self.world.run(task.done, ms=120_000)
        return task.result()

    def read(self):
        return self.finish(self.begin())

    async def _pause(self, ms):
        end_ms = self.world.now.monotonic_ms + ms
        while self.world.now.monotonic_ms < end_ms:
            await asyncio.sleep(0)


@pytest.fixture
def phone(monkeypatch, request):
    world = MemberWorld(listing(f"{ACME}  # Acme"), people=PEOPLE)
    phone = Reader(world, getattr(request, "param", "ben"), monkeypatch)
    world.wallet = world.make_wallet()
    phone.open()
    world.run(ms=1_000)
    yield phone
    phone.close()


def missing(reply):
    return {entry["node"]: entry["reason"] for entry in reply["missing"]}


def test_a_treasurer_reads_each_nodes_rules_and_payees_and_nothing_is_stored(phone):
    stored = (list(phone.host.records), dict(phone.host.things))
    assert [group["nodes"] for group in phone.read()["groups"]] == [["node0", "node1", "node2"]]
    assert (phone.host.records, phone.host.things) == stored
    phone.world.propose_policy("node1", COMPANY)
    reply = phone.read()
    assert [group["nodes"] for group in reply["groups"]] == [["node0", "node2"], ["node1"]]
    for group in reply["groups"]:
        judge = phone.world.node(group["nodes"][0]).judge
        assert group["sentences"] and group["digest"] == judge.digest_for(phone.world.wallet.wallet_id).hex()
    [payee] = reply["payees"]
    [use] = payee["uses"]
    assert (payee["to"], use["name"], list(use["nodes"])) == (ACME, "Acme", ["node0", "node2"])


def test_the_phone_approves_and_freezes_while_it_waits_for_a_silent_node(phone):
    world = phone.world
    world.hook = lambda sent: [] if (sent.kind, sent.sender) == (Kind.POLICY_ANSWER, "node2") else [sent]
    request_id = world.request(world.wallet, payment(world.wallet, script=STRANGER)).subject.request_id
    world.run(ms=6_000)
    task = phone.begin()
    assert phone.asks("answer", id=request_id.hex(), yes=True, proven=True)["answered"]
    phone.asks("freeze", everywhere_ms=DAY_MS)
    assert phone.asks("status")["wallets"][0]["blocks_signing"] and not task.done()
    assert missing(phone.finish(task)) == {"node2": "no-answer"}


def test_two_reads_at_once_are_both_answered(phone):
    assert [missing(phone.finish(task)) for task in (phone.begin(), phone.begin())] == [{}, {}]


def test_a_suspended_treasurer_no_longer_sees_the_rules(phone):
    assert phone.read()["groups"]
    phone.world.suspend("ben", *phone.world.node_names)
    reply = phone.read()
    assert (reply["groups"], reply["payees"], set(missing(reply).values())) == ([], [], {"refused"})


def test_a_lost_connection_is_not_blamed_on_the_nodes_and_ends_the_query(phone):
    world, lost = phone.world, []
    world.hook = lambda sent: lost.append(sent.kind) or [] if sent.sender == "ben" else [sent]
    with raises_code(PeerError, "first-device-unreachable"):
        phone.read()
    lost.clear()
    world.run(ms=6_000)
    assert Kind.POLICY_QUERY not in lost
    world.hook = lambda sent: [sent]
    assert not missing(phone.read())


@pytest.mark.parametrize("phone", ["node1"], indirect=True)
def test_neither_a_nodes_phone_nor_a_locked_one_asks(phone):
    with pytest.raises(UsageError):
        phone.read()
    phone.does(phone.phone.lock())
    with raises_code(AuthenticationError, "phone-locked"):
        phone.read()


def test_hostile_texts_hide_no_other_nodes_rules(phone, monkeypatch):
    answers = {"node0": "<b>\u202e\x1b", "node1": listing(*[descriptor()] * 8), "node2": listing(ACME)}
    monkeypatch.setattr(
        "cluster.signer.node.policies.policy_queries.PolicyQueryHandler._policy_for",
        lambda handler, *_: ActivePolicy("shown", 1, 0, answers[phone.world.roster.name_of(handler._me)]),
    )
    reply = phone.read()
    invalid, large, honest = reply["groups"]
    assert (invalid["digest"], invalid["is_too_large"], invalid["text"]) == (None, False, r"<b>\u202e\x1b")
    assert (large["digest"], large["is_too_large"], large["text"]) == (None, True, "")
    assert honest["sentences"] and [payee["to"] for payee in reply["payees"]] == [ACME]


COSTLY = {
    "long": COMPANY + "#" * person_policies.MAX_TEXT_CHARS,
    "many values": listing(*scripts(person_policies.MAX_VALUES)),
    "deep derivation": listing(descriptor("/0" * 200 + "/*", last=99)),
    "a negative range as an offset": listing(*[descriptor()] * 7, descriptor(first=10**6, last=0)),
    "a list in many rules": listing(*scripts(1_000), tiers=200),
    "a list in many tests": listing(*scripts(1_000)) + "    - {pay: {suppliers: 1btc}}\n" * 200,
    "many replies in tests": COMPANY + "    - {people: {treasurer: 127}}\n" * 200,
    "miniscript": listing(f'{{descriptor: "wsh({"n" * 1_200}:pk({XPUB}/*))", first: 0, last: 99}}'),
    "many files": listing(*(f"file:a#{n:064x}" for n in range(1_000))),
}


@pytest.mark.parametrize("case", COSTLY)
def test_a_costly_policy_or_base_is_not_evaluated(case, monkeypatch):
    monkeypatch.setattr(person_policies, "explain_policy", lambda _: pytest.fail("it was evaluated"))
    assert explained(COSTLY[case]).is_too_large and explained(COMPANY, COSTLY[case]).is_too_large


def test_a_long_rule_is_not_repeated_beside_many_payees():
    roles = ", ".join(f"role-{n:020}: 1" for n in range(100))
    assert explained(listing(*scripts(1_000), tiers=1, then=f"{{ask: {{people: {{{roles}}}}}}}")).is_too_large


def test_an_unexpected_error_in_the_parser_does_not_end_the_worker(monkeypatch):
    monkeypatch.setattr(person_policies, "explain_policy", lambda _: 1 // 0)
    assert explained(COMPANY).digest is None


def test_the_ready_policies_and_long_lists_are_within_the_limits():
    for path in (CONFIGS / "company.yaml", *CONFIGS.glob("enterprise/*.yaml")):
        ready = texts(str(path.relative_to(CONFIGS).with_suffix("")))
        assert explained(ready.text, ready.base).digest, path
    assert len(explained(listing(*(f"{address(n)}  # Shop {n}" for n in range(1, 1_501)))).payees) == 1_500
    assert explained(listing(descriptor())).payees


def test_a_payee_file_does_not_hide_the_other_entries_of_its_list():
    sentences = explained(listing(ACME, f'"file:p.csv#{"ab" * 32}"')).sentences
    said = "`suppliers` holds 1 address and the payees of a file that is not available and this wallet."
    assert any(said in sentence.text for sentence in sentences)
