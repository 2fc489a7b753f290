"""Every verb of the control socket has a request struct, a handler and a typed call."""

from __future__ import annotations

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from worlds.homely import AT_NODE, Home
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment
from worlds.world import World

from assent.cli.commands import run
from assent.node import Coordinator, Node
from cluster.admin.control import channel_requests, member_requests, payee_requests, requests
from cluster.admin.control.limit_replies import AmountsShown
from cluster.admin.control.replies import BundleJobStatus
from cluster.admin.coordinator_handler import CoordinatorHandler
from cluster.admin.node_handler import NodeHandler
from cluster.admin.sessions import Sessions
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.lending import LentKeys
from cluster.process.settings.config import Config, write_config
from cluster.protocol.members.statements import Edits, NodeEdits
from cluster.protocol.messages.changes.payees import ChangedPart, PartRow
from cluster.protocol.messages.spending.offline import BundleAsk
from cluster.signer.judge.profiles import Texts

ID = "ab" * 32
STRUCTS = [
    value
    for value in (
        vars(requests) | vars(member_requests) | vars(channel_requests) | vars(payee_requests)
    ).values()
    if isinstance(value, type) and issubclass(value, requests.Request) and value is not requests.Request
]
PLAIN, WITH_PAYEES = Texts("text"), Texts("text", "base", ((b"digest", b"list"),))


class NotAnswered(Exception):
    pass


def sign(message: bytes) -> bytes:
    return bytes(64)


def datadir_of(root: Path, role: str) -> DataDir:
    datadir = DataDir(root, "regtest")
    datadir.create()
    write_private(datadir.config_file, write_config(Config(role, "home", "regtest")))
    return datadir


def typed_verbs(table):
    return {name: row.request for name, row in table.rows.items() if not isinstance(row.request, str)}


@pytest.fixture(scope="module")
def node_verbs() -> dict[str, type[requests.Request]]:
    world = World()
    node = world.node("node0")
    return typed_verbs(
        NodeHandler(node, b"", world.watch.judges["node0"], sessions=Sessions(node.me))
    ) | requests.by_verb(
        requests.GetEvidence,
        member_requests.OpenInvitation,
        channel_requests.UseSettings,
    )


@pytest.fixture
def sent(tmp_path, monkeypatch) -> list[dict[str, object]]:
    """The requests that all typed calls send. Only challenges are answered."""
    log = []

    def record(path, request, timeout_s=0):
        log.append(request)
        if request["do"] not in {"challenge", "session-challenge"}:
            raise NotAnswered
        return {"challenge": "00"}

    monkeypatch.setattr("assent._control.control_call", record)
    monkeypatch.setattr("cluster.process.lending.control_call", record)
    node = Node(datadir_of(tmp_path, "node"))
    coordinator, lent = Coordinator(node.datadir), LentKeys(node.datadir, b"token", b"")
    calls = [
        *(
            node.status,
            node.wallets,
            node.backup,
            node.evidence,
            node.address,
            node.signed,
            node.freeze,
            node.lock,
        ),
        *(
            node.pending,
            node.open_requests,
            node.grants,
            node.policies,
            node.payee_lists,
            node.describe_policy,
        ),
        *(
            node.changes,
            node.budgets,
            node.shadow_report,
            node.roster,
            coordinator.status,
            coordinator.wallets,
        ),
        *(node.members, node.export_members, lent.transport),
        *(node.payees, node.payee_names),
        lambda: node.propose_payee(["address"], "acme", sign),
        lambda: node.find_payee("acme"),
        lambda: node.remove_payee(payee_requests.PayeeFound(["address"], "acme"), sign),
        lambda: node.propose_amounts(
            AmountsShown((), (ChangedPart("usual", (PartRow("path", "1", "2"),)),)), sign
        ),
        lambda: node.propose_members(Edits(), sign),
        lambda: node.propose_members(NodeEdits(), sign),
        lambda: node.approve_members(ID, sign),
        lambda: node.refuse_members(ID),
        lambda: node.suspend_member(ID, sign),
        lambda: node.import_members("{}"),
        lambda: node.open_invitation(bytes(32), bytes(16), bytes(32)),
        lambda: node.open_invitation(bytes(32), bytes(16), bytes(32), is_further=True),
        lambda: lent.sign(b"message"),
        lambda: node.member_needs(ID),
        lambda: node.approve_channels(ID, sign, cap="0.015btc"),
        lambda: node.use_settings(bytes(32), sign),
        lambda: node.evidence_file("ab"),
        lambda: node.confirm_copy(bytes(32), b"ack"),
        lambda: node.use_addresses("vault", 1, 2, sign),
        lambda: node.mark_moved("vault", sign),
        lambda: node.thaw("", sign),
        lambda: node.approve_exit("", bytes(32), sign),
        lambda: node.approve_host("", "spare", sign),
        lambda: node.confirm_clock(sign),
        lambda: node.confirm_date(1, sign),
        lambda: node.end_quarantine(sign),
        lambda: node.acknowledge_epoch(ID, sign),
        lambda: node.find("ab"),
        lambda: node.approve(ID, sign),
        lambda: node.approve_unlocked(ID, b"token"),
        lambda: node.refuse(ID),
        lambda: node.consent(ID, sign),
        lambda: node.give_grant(b"grant", b"signature", sign),
        lambda: node.revoke_grant(ID),
        lambda: node.weigh_policy(PLAIN),
        lambda: node.set_policy(Texts("chain: {oracles: []}"), sign),
        lambda: node.change_texts(ID),
        node.our_wallets,
        lambda: node.explain("ab"),
        *(lambda texts=texts: node.set_policy(texts, sign) for texts in (PLAIN, WITH_PAYEES)),
        *(lambda texts=texts: node.set_shadow(texts, sign) for texts in (PLAIN, WITH_PAYEES)),
        *(lambda texts=texts: node.simulate(texts) for texts in (PLAIN, WITH_PAYEES)),
        lambda: node.start_bundle_job(BundleAsk()),
        lambda: node.bundle_job(BundleJobStatus("00", "", False)),
        lambda: node.start_wallet_call(b"request"),
        lambda: node.wallet_call(ID),
        lambda: node.unlock(b"token", 1_000, sign),
    ]
    for call in calls:
        with suppress(NotAnswered):
            call()
    return log


def test_each_verb_has_a_struct_a_handler_and_a_typed_call(node_verbs, sent):
    assert {struct.verb() for struct in STRUCTS} == node_verbs.keys() == {request["do"] for request in sent}
    coordinator = typed_verbs(CoordinatorHandler(World().coordinator, bytes(32), b""))
    assert set(STRUCTS) == {*node_verbs.values(), *coordinator.values(), requests.ListEvidence}


def test_a_typed_call_carries_a_proof_exactly_where_the_handler_needs_one(node_verbs, sent):
    for request in sent:
        approves_without_token = request.get("yes") is True and "token" not in request
        assert ("proof" in request) == (node_verbs[request["do"]].needs_proof or approves_without_token), (
            request
        )


def test_the_verbs_that_need_a_proof_are_refused_without_one():
    world = World()
    handler = NodeHandler(world.node("node0"), b"", world.watch.judges["node0"])
    for verb in (
        "use-addresses",
        "mark-moved",
        "thaw",
        "confirm-clock",
        "confirm-date",
        "end-quarantine",
        "give-grant",
        "set-policy",
        "set-shadow",
        "propose-members",
    ):
        with pytest.raises(AuthenticationError):
            handler.handle({"do": verb}, world.now, world.entropy())


@pytest.mark.parametrize(
    ("struct", "fields", "key"),
    [
        (requests.Find, {"prefix": 5}, "prefix"),
        (requests.Decide, {"id": "zz"}, "id"),
        (requests.Decide, {"id": "00"}, "id"),
        (requests.Decide, {"id": ID, "number": 7}, "number"),
        (requests.Decide, {"id": ID, "token": None}, "token"),
        (requests.FreezeWallet, {"everywhere_ms": -1}, "everywhere_ms"),
        (requests.UseAddresses, {"next_receive": 2**31, "next_change": 0}, "next_receive"),
        (requests.UseAddresses, {"next_receive": 0}, "next_change"),
        (requests.Simulate, {"payees": ["list"]}, "payees"),
        (requests.Simulate, {"payees": {"digest": 1}}, "payees"),
    ],
)
def test_an_invalid_field_is_named(struct, fields, key):
    with pytest.raises(UsageError, match=f"^{key} ", check=lambda error: error.code == "invalid-field"):
        struct.from_json(fields)


def test_only_true_approves():
    assert [requests.Decide.from_json({"id": ID, "yes": yes}).yes for yes in (True, 1, "yes")] == [
        True,
        False,
        False,
    ]


def test_a_token_is_in_no_repr():
    assert "token" not in repr(requests.GetClientSecret(b"token"))


def test_a_stopped_process_names_the_command_that_starts_it(tmp_path):
    def advice(datadir: DataDir) -> str:
        with pytest.raises(StateError) as caught:
            Node(datadir).backup()
        assert (caught.value.code, caught.value.exit_code) == ("not-running", 3)
        return str(caught.value).split("`")[1]

    assert advice(datadir_of(tmp_path / "alone", "coordinator")) == "assent coordinator run"
    first, joined = datadir_of(tmp_path / "first", "node"), datadir_of(tmp_path / "joined", "node")
    assert advice(first) == "assent node run"
    assert advice(datadir_of(first.root / "coordinator", "coordinator")) == advice(first) == "assent run"
    (joined.root / "regtest.anchor").touch()
    assert advice(joined) == "assent run"


def test_a_node_loads_no_policy_report_before_it_is_asked_for_one():
    code = "import sys, cluster.admin.node_handler; print(*sys.modules)"
    loaded = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    ).stdout.split()
    late = {
        "cluster.admin.policy.policy_tools",
        "policy.trying.simulate",
        "policy.explaining.prose",
        "policy.explaining.verdict",
    }
    assert not late & set(loaded)


def test_a_program_manages_a_running_node(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, FRIENDS.replace("then: approve", "then: ask"))
    node, signer = Node(home.datadir), home.world.keys["node0"].identity().sign
    request_id = home.world.request(
        home.wallet, payment(home.wallet, script=STRANGER)
    ).subject.request_id.hex()
    assert home.world.run(lambda: bool(home.world.node("node0").questions(home.world.now)))
    assert not node.is_running()
    with home.running():
        assert node.status().pending == 1
        assert node.roster() == home.world.roster
        assert node.address(index=2).index == 2
        assert node.describe_policy().digest == node.policies()[0].digest
        assert node.weigh_policy(Texts(FRIENDS)).waits
        assert [matter.id for matter in (*node.pending(), *node.open_requests())] == [request_id] * 2
        with pytest.raises(AuthenticationError):
            node.approve(request_id, sign)
        assert node.approve(request_id, signer).about.decision == "approve"
        assert node.signed() == []
        assert node.freeze().frozen
        assert not node.thaw("", signer).frozen
    assert run(["pending", *AT_NODE]) == 3
