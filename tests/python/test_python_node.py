"""`assent.Node` takes plain arguments, and meets the same safeguards as the command line."""

import pickle
from itertools import count

import pytest
from worlds.homely import Home
from worlds.spends import payment

import assent
from cluster.protocol.requests.subject import request_number

POLICY = """\
schema: 1
name: asks
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: {ask: {match: true}}}
"""
SEEDS = count(1)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    root = tmp_path_factory.mktemp("home")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        return Home.make(root, POLICY)


@pytest.fixture
def request_id(home):
    view = home.world.request(home.wallet, payment(home.wallet, label=f"coin {next(SEEDS)}"))
    home.world.run(ms=2_000)
    return view.subject.request_id.hex()


@pytest.fixture
def node(home, request_id):
    with home.running(), assent.Node.open(home.datadir.root, passphrase="correct horse") as opened:
        yield opened


def code_of(call, *arguments, **options):
    with pytest.raises(assent.ClusterError) as caught:
        call(*arguments, **options)
    assert "--" not in str(caught.value) and caught.value.outcome is None
    return caught.value.code


def test_an_approval_needs_the_number(node, request_id):
    [waiting] = [matter for matter in node.pending() if matter.id == request_id]
    assert isinstance(waiting, assent.RequestShown) and waiting.number
    assert code_of(node.approve, request_id) == "approval-not-enough"
    number = request_number(bytes.fromhex(request_id))
    assert node.approve(request_id[:8], number=number).about.decision == "approve"
    assert code_of(node.approve, "") == "invalid-id"
    assert code_of(node.refuse, "0" * 64) == "unknown-id"


def test_without_the_passphrase_a_node_can_only_be_made_stricter(node, request_id):
    locked = assent.Node.open(str(node.datadir.root), network="regtest")
    assert locked.status().name == "node0"
    for call in (lambda: locked.approve(request_id), locked.thaw, lambda: locked.set_policy(POLICY)):
        assert code_of(call) == "passphrase-required"
    assert not locked.refuse(request_id).answered
    assert locked.freeze().frozen
    assert not node.thaw().frozen
    assert code_of(node.freeze, everywhere_ms=31 * 86_400_000) == "duration-too-long"
    assert code_of(assent.Node.open, node.datadir.root, passphrase="wrong") == "wrong-passphrase"
    with pytest.raises(TypeError):
        pickle.dumps(node)
    node.close()
    assert code_of(node.thaw) == "passphrase-required"


def test_a_tighter_policy_applies_and_a_looser_one_waits(node, tmp_path):
    file = tmp_path / "tight.yaml"
    file.write_text(POLICY.replace("5_000sat", "4_000sat"))
    tighter = node.set_policy(file)
    assert tighter.in_force
    assert node.set_policy(str(file)).digest == tighter.digest
    assert code_of(node.set_policy, POLICY) == "policy-change-pending"
    assert code_of(node.set_policy, POLICY.replace("regtest", "signet")) == "wrong-network"
    assert node.status().policies[0].digest == tighter.digest
    [change] = node.changes()
    node.refuse(change.id)
    assert node.changes() == []


def test_open_needs_a_running_node(home):
    assert code_of(assent.Node.open, home.datadir.root) == "not-running"
    assert code_of(assent.Node.open, home.datadir.root.parent / "client") == "wrong-role"
