"""A real service sends its node's news through `notify`, and repeats none after a restart."""

from __future__ import annotations

import json
import sys
from contextlib import closing

from e2e.joined import Devices, root_of
from e2e.test_inbox_air_gapped import typed
from worlds.waiting import eventually

from assent._client.settings.service_config import service_file
from cluster.io.storage.files import write_private

APPEND = "import sys; open(sys.argv[1], 'a').write(sys.stdin.read())"


def test_a_freeze_and_a_thaw_are_each_sent_once(tmp_path):
    sent = tmp_path / "sent"
    sent.touch()

    def types():
        bodies = (json.loads(line) for line in sent.read_text().splitlines())
        return [body["type"] for body in bodies if body["type"] != "alarm"]

    def restarts():
        assert devices.run("home", "stop").returncode == 0
        typed(devices, "home", "run", "--background")

    with closing(Devices(tmp_path, names=("home", "phone"))) as devices:
        devices.all_the_way()
        settings = {"notify": [{"command": [sys.executable, "-c", APPEND, str(sent)]}]}
        write_private(service_file(root_of(devices, "home").beside("client")), json.dumps(settings).encode())
        restarts()
        assert devices.run("home", "freeze").returncode == 0
        eventually(lambda: types() == ["freeze"], sent.read_text)
        restarts()
        typed(devices, "home", "thaw", "--yes")
        eventually(lambda: types() == ["freeze", "thaw"], sent.read_text)
