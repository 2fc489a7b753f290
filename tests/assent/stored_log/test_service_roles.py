"""A real wallet service follows its directory's role without ever exiting."""

import os
from contextlib import contextmanager, suppress
from http.client import HTTPException

from worlds.homely import PASS
from worlds.http_api import ApiClient, new_token
from worlds.paper_money import a_home
from worlds.ports import free_port
from worlds.stored_clients import copy_of, standby_of, take_over, turn_on
from worlds.waiting import eventually

from assent._client.settings.service_config import service_file
from assent._client.stored_log.former import record_leaving
from assent._client.stored_log.remote import local_log, upload_lock
from assent._client.stored_log.role import Role, read_role
from assent._device.processes.processes import is_ready
from assent._device.processes.program import started
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import control_call, process_at
from cluster.process.party import unseal_seed
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_state_store


@contextmanager
def running(datadir):
    passphrase = (datadir.root.parent / PASS[1]).read_bytes().strip()
    words = ["serve-wallets", "--datadir", str(datadir.root), "--parent", str(os.getpid())]
    with started(words, unseal_seed(datadir, passphrase).expose(), option="--seed-fd") as process:
        try:
            assert is_ready(process)
            first = datadir.root.with_suffix(".socket")
            first.hardlink_to(datadir.control_socket)
            started_ns = first.stat().st_mtime_ns
            yield
            # `assent stop` finds the service by this socket, also during a restart.
            assert datadir.control_socket.samefile(first) and first.stat().st_mtime_ns > started_ns
            assert process_at(datadir.control_socket) == process.pid
            assert process.poll() is None
        finally:
            process.terminate()
        assert (process.wait(), process.stdout.read()) == (0, b"")
        assert not datadir.control_socket.exists()


def contact(datadir):
    with suppress(ClusterError):
        return control_call(datadir.control_socket, {"do": "status"})["store"] or {"is_off": True}
    return {}


def status_of(call):
    with suppress(OSError, HTTPException):
        return call().status
    return 0


def test_one_process_gets_a_store_is_deposed_takes_over_and_leaves(tmp_path):
    home, datadir = a_home(tmp_path), DataDir(tmp_path / "client", "regtest")
    keys = home.world.keys["client"]
    api = ApiClient(free_port(), new_token(datadir, keys), home.wallet.charter.name)
    with datadir.config_file.open("a") as config:
        config.write(f"chain: 127.0.0.1:{free_port()}\n")
        config.write(f"coordinators: {{coord: 'tcp://127.0.0.1:{free_port()}'}}\n")
    service_file(datadir).touch(0o600)
    service_file(datadir).write_text(f"http: {{listen: {api.port}}}")
    with running(datadir):
        turn_on(datadir, keys, home.world.roster.cluster_id, tmp_path / "store")
        eventually(lambda: contact(datadir).get("is_confirmed"))
        backup = copy_of(datadir, keys, tmp_path / "backup")
        assert api.post("addresses", {"key": "ann"}).status == 201
        take_over(standby_of(datadir, keys, tmp_path / "office"), keys)
        eventually(lambda: read_role(datadir).role is Role.STANDBY)
        assert api.post("addresses", {"key": "ann"}).error == (503, "not-writer")
        assert [reason["code"] for reason in api.get("/healthz")["reasons"]] == ["standby"]
        take_over(datadir, keys)
        eventually(lambda: status_of(lambda: api.post("addresses", {"key": "ann"})) == 200)
        with local_log(datadir) as log:
            record_leaving(datadir, log, read_config(datadir).state_store)
        store_state_store(datadir, None)
        datadir.store_role_file.unlink()
        eventually(lambda: not (datadir.path / "state-store.former").exists())
        eventually(lambda: contact(datadir).get("is_off"))
    with upload_lock(backup) as hanging, running(backup):
        eventually(lambda: control_call(backup.control_socket, {"do": "status"})["wallets"])
        hanging.release()
        eventually(lambda: read_role(backup).role is Role.STANDBY)
        assert not control_call(backup.control_socket, {"do": "status"})["wallets"]
