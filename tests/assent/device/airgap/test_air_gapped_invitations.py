"""An air-gapped newcomer answers an invitation one bundle at a time, and opens for only one plan."""

from types import SimpleNamespace

import pytest
from worlds.air_gapped_nodes import POLICY, DealingWorld
from worlds.codes import has_code

from assent._device.airgap.entering import answer_invitation
from assent._device.members.carried import carried, hand_in, open_invitations
from assent._device.members.new_device import EnterOptions
from assent._device.members.sent_policies import check_needs_no_clock
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.features.airgap.device.envelope import InvitationEnvelope
from cluster.features.pairing.protocol.admission.inviter import Inviter
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Place
from cluster.features.pairing.signer import starting_policy
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.judge.profiles import Texts

MEETING = bytes(32)
OWNER = SimpleNamespace(
    new_passphrase=lambda: b"passphrase",
    record_seed_phrase=lambda name, words: None,
    unlock=lambda datadir: (b"passphrase", unseal_seed(datadir, b"passphrase")),
)


@pytest.fixture(scope="module")
def invite():
    world = DealingWorld().with_wallet()
    place = Place((Seat("node", "safe", ("safe",)),), (starting_policy(Texts(POLICY), "regtest"),))

    def inviter(t=2):
        vacancy = NodeVacancy((place,), (origin_of(world.wallet),), t=t)
        return Inviter(world.roster_store("node0"), vacancy, MEETING, bytes(32), world.now.wall_ms)

    return inviter


def answer(root, inviter):
    bundle = InvitationEnvelope(MEETING, inviter.message)
    return answer_invitation(bundle, EnterOptions(root, kdf_memory_mib=19), OWNER, ignore).message


def test_the_opening_is_revealed_for_the_first_plan_only(tmp_path, invite):
    first, second = invite(2), invite(3)
    keys = answer(tmp_path / "safe", first)
    assert answer(tmp_path / "safe", first) == keys, "a repeated bundle gets the same answer"
    for inviter in (first, second):
        inviter.receive(keys)
    answer(tmp_path / "safe", first)
    with pytest.raises(ClusterError, check=has_code("plan-changed")):
        answer(tmp_path / "safe", second)
    with pytest.raises(ClusterError, check=has_code("invitation-used")):
        answer(tmp_path / "other", first)


def test_an_invitation_is_open_only_while_its_command_runs(tmp_path, invite):
    datadir, inviter = DataDir(tmp_path / "home", "regtest"), invite()
    datadir.create()
    keys = answer(tmp_path / "safe", inviter)
    with carried(datadir, "safe", MEETING, inviter.message):
        assert [found.name for found in open_invitations(datadir)] == ["safe"]
        left = {file: file.read_bytes() for file in datadir.path.glob("*.bundle")}
        with pytest.raises(ClusterError, check=has_code("invitation-open")):
            carried(datadir, "safe", MEETING, b"").__enter__()
        with pytest.raises(ClusterError, check=has_code("malformed-answer")):
            hand_in(datadir, keys[:-1])
    for file, content in left.items():  # as after a crash
        file.touch(0o600)
        file.write_bytes(content)
    with pytest.raises(ClusterError, check=has_code("other-pairing")):
        hand_in(datadir, keys)


def test_a_policy_that_needs_a_clock_is_refused():
    timed = POLICY.replace("velocity: unlimited", "velocity: [{window: 24h, sum: 1btc}]")
    with pytest.raises(ClusterError, check=has_code("policy-needs-clock")):
        check_needs_no_clock((starting_policy(Texts(timed), "regtest"),))
