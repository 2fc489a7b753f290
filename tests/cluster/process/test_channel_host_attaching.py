"""A coordinator gives its host sockets only once a wallet names it, and survives an address that is in use."""

import socket
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import Mock

from cluster.keys.seed import Seed
from cluster.process.channel_host import ChannelHost
from cluster.process.config import Config
from cluster.storage.datadir import DataDir

KEYS = Seed(bytes(32)).keys("regtest")


def test_an_address_in_use_is_one_notice_and_the_host_runs_without_it(tmp_path):
    host, notices = Mock(is_named=False, wanted=dict), []
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        config = Config("coordinator", "a", "regtest", lightning_listen=address)
        party = SimpleNamespace(config=config, datadir=DataDir(tmp_path, "regtest"))
        with closing(ChannelHost(Mock(host=host), party, KEYS, Mock(), notices.append)) as channels:
            channels.deliver(Mock())
            assert (notices, host.attach.call_count) == ([], 0)
            host.is_named = True
            channels.deliver(Mock())
            channels.deliver(Mock())
    [notice], [attached] = notices, host.attach.call_args_list
    assert notice.code == "cannot-listen" and f"{address} (address already in use)" in notice.text
    assert (attached.args[0].node_id, attached.args[1]) == (KEYS.lightning_key().point().to_bytes(), "")
