"""What the owners read when a successor lacks a chain backend, and when records are lost after it has joined."""

from types import SimpleNamespace

import pytest
from worlds.channel_changes import dealt
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST

from assent._client.channels.listing import ChannelList
from assent._device.members.entering import Applicant
from assent.cli.channel.views import print_list
from assent.cli.common.output import Output
from assent.cli.joining import entering
from cluster.admin.members.resharing_advice import for_hold
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.io.storage.datadir import DataDir
from cluster.protocol.requests.service.channel_results import ChannelMember
from cluster.signer.node.members.dealing import Hold

ADD_BACKEND = "`assent chain use URL --node`"


def test_a_waiting_successor_is_told_the_command():
    [advice] = for_hold(Hold.UNFIT, "channels", "new")
    assert ADD_BACKEND in advice


@pytest.mark.parametrize(
    ("has_channel_policy", "chain", "is_told"),
    [(True, (), True), (True, ("own",), False), (False, (), False)],
)
def test_join_asks_only_a_member_of_channels_for_a_backend(
    tmp_path, monkeypatch, capsys, has_channel_policy, chain, is_told
):
    monkeypatch.setattr(entering, "read_config", lambda _: SimpleNamespace(role="node", chain=chain))
    facts = DataDir(tmp_path, "regtest"), "new", "node", "ab" * 32, (), ("word",) * 12, True, ""
    entering._show(Output(as_json=False), Applicant(*facts, has_channel_policy=has_channel_policy))
    assert (ADD_BACKEND in capsys.readouterr().err) is is_told


def test_a_member_recovered_from_a_backup_says_that_it_lost_records():
    cluster = dealt().resume()
    backup = Hosts.backup(cluster)
    for name in (HOST, *cluster.members_now()):
        cluster.stop(name)
    Hosts.recover(cluster, "node0", backup)
    membership = cluster.member("node0").membership
    assert membership.state.epoch != membership.group.epoch
    # The tag must stay, or it could acknowledge entries of the old members' log as one that comes back.
    assert membership.fault().tag == NOT_READY and membership.admits_loss


@pytest.mark.parametrize("lost", [1, 2])
def test_an_empty_list_points_to_recovery_once_too_few_members_have_records(capsys, lost):
    members = tuple(ChannelMember(f"node{i}", i >= lost, "", i < lost) for i in range(4))
    shape = {"threshold": 3, "must_stay_on": 3, "may_be_hostile": 1, "height": 9, "log_height": 0}
    names = {"wallet": "channels", "node_id": "02", "listens": "", "dealing_key": "key"}
    print_list(
        Output(as_json=False),
        ChannelList(**names, **shape, members=members, books=(), trusted="", channels=()),
    )
    last = capsys.readouterr().out.splitlines()[-1]
    assert last == "no channels" if lost == 1 else "`assent channel recover`" in last
