# tier: quick
"""A coordinator gives its host sockets only once a wallet names it, and survives an address that is in use."""

import socket
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import Mock

from worlds.ports import free_port

from cluster.features.channels.coordinator_feature import HOSTING
from cluster.features.channels.process.host import ChannelHost
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config
from cluster.protocol.keys.seed import Seed
from lightning.node_key import NodeKey

KEYS = Seed(bytes(32)).keys("regtest")


def hosting(host):
    """Return a double of a coordinator that has loaded this host."""
    return Mock(parts=Mock(loaded={HOSTING.name}, find=lambda part_type: Mock(host=host)))


def test_an_address_in_use_is_one_notice_and_the_host_runs_without_it(tmp_path):
    host, notices = Mock(node_key=None, wanted=dict, announced=dict, partners=set), []
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        config = Config("coordinator", "a", "regtest", lightning_listen=address)
        party = SimpleNamespace(config=config, datadir=DataDir(tmp_path, "regtest"))
        with closing(ChannelHost(hosting(host), party, KEYS, Mock(), notices.append)) as channels:
            channels.deliver(Mock())
            assert (notices, host.attach.call_count) == ([], 0)
            host.node_key = host.give_key.call_args.args[0]
            channels.deliver(Mock())
            channels.deliver(Mock())
    [notice], [attached] = notices, host.attach.call_args_list
    assert notice.code == "cannot-listen" and f"{address} (address already in use)" in notice.text
    assert attached.args[0].node_id == KEYS.lightning_key().point().to_bytes()
    host.note_listening.assert_called_with("", notice.text)


def test_a_host_that_steps_down_stops_listening(tmp_path):
    host, port = (
        Mock(node_key=NodeKey(KEYS.lightning_key()), wanted=dict, announced=dict, partners=set),
        free_port(),
    )
    config = Config("coordinator", "a", "regtest", lightning_listen=f"127.0.0.1:{port}")
    party = SimpleNamespace(config=config, datadir=DataDir(tmp_path, "regtest"))
    with closing(ChannelHost(hosting(host), party, KEYS, Mock(), Mock())) as channels:
        channels.deliver(Mock())
        assert channels.pollables()
        host.node_key = None
        channels.deliver(Mock())
        socket.create_server(("127.0.0.1", port)).close()
        assert host.detach.call_count == 1
