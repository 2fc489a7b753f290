"""A node that reaches the others only through the gateway creates a wallet with them and signs."""

from __future__ import annotations

import json
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from e2e.crash_cluster import CrashCluster, profiles
from e2e.joined import Devices, root_of
from e2e.terminals import Terminal
from e2e.test_strangers import keys_of, place_of
from e2e.tour import free_port
from websockets.sync.client import connect
from worlds.phones import until
from worlds.push_service import PushService, push_service
from worlds.waiting import PATIENCE_S

from assent.cli.commands import run
from assent.demo.local_cluster import COORDINATOR
from cluster.features.pairing.protocol.gateway import DONE, GatewayLink, answer_to

LAUNCHER = Path(__file__).with_name("gateway_launcher.py")


@dataclass
class WithPhone(CrashCluster):
    """A cluster whose node `phone` connects only to the gateway."""

    door: int = 0

    def program(self, name: str) -> list[str]:
        if name == "phone":
            return [sys.executable, str(LAUNCHER), f"ws://127.0.0.1:{self.door}"]
        return super().program(name)


def test_a_node_behind_the_gateway_makes_a_wallet_and_signs(enrolled: Path, tmp_path: Path, capsys) -> None:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with (
        WithPhone(root, profiles(), kdf_memory_mib=19, door=free_port()) as cluster,
        push_service() as service,
    ):
        cluster.start(COORDINATOR, more=["--door", f"127.0.0.1:{cluster.door}"])
        cluster.start(*cluster.nodes)
        assert cluster.keygen("vault", 2).code == 0
        status = cluster.ask(COORDINATOR, {"do": "status"})["door"]
        assert status["phones"] == ["phone"]
        assert status["where"] == f"ws://127.0.0.1:{cluster.door}"

        cluster.stop("offline")
        paid = cluster.payment("vault", "a")
        cluster.verify("vault", paid, cluster.finish(cluster.begin_sign("vault", paid)))

        # The coordinator restarts with the gateway in its config.yaml. The phone reconnects and signs again.
        cluster.stop(COORDINATOR)
        told = root / "told"
        with place_of(cluster, COORDINATOR).config_file.open("a") as config:
            config.write(
                f"door: {{listen: 127.0.0.1:{cluster.door}, push_services: [{service.origin}]}}\n"
                f"tell: [/bin/sh, -c, 'echo $ASSENT_AWAITED > {told}']\n"
            )
        cluster.start(COORDINATOR)
        paid = cluster.payment("vault", "b")
        cluster.verify("vault", paid, cluster.finish(cluster.begin_sign("vault", paid)))
        assert service.rung == []

        # The phone is offline while a request waits for it.
        subscribe(cluster, service)
        cluster.stop("phone")
        paid = cluster.payment("vault", "c")
        signing = cluster.begin_sign("vault", paid)
        until(lambda: service.rung and told.exists() and told.read_text())
        assert told.read_text() == "offline phone\n"
        cluster.start("phone", "offline")  # each needs a peer to confirm that its records are current
        cluster.verify("vault", paid, cluster.finish(signing))
        assert len(service.rung) == 1
        assert "notification failed" not in cluster.log(COORDINATOR)
        assert cluster.ask(COORDINATOR, {"do": "status"})["door"]["push_failures"] == {}

        # The push service rejects the notification, and the log and `assent status` show why.
        cluster.stop("phone", "offline", COORDINATOR)
        service.status, service.body = 403, b'{"reason": "BadJwtToken"}'
        cluster.start(COORDINATOR)
        signing = cluster.begin_sign("vault", cluster.payment("vault", "d"))
        until(lambda: "BadJwtToken" in cluster.log(COORDINATOR))
        cluster.start("phone", "offline")
        cluster.finish(signing).need()
        capsys.readouterr()
        assert run(["status", "--datadir", str(place_of(cluster, COORDINATOR).root)]) == 0
        assert "push to phone FAILED: 127.0.0.1 answered HTTP 403: “BadJwtToken”" in capsys.readouterr().out


def subscribe(cluster: WithPhone, service: PushService) -> None:
    """Subscribe to push notifications, as the phone app does."""
    coordinator = cluster.identity_key(COORDINATOR)
    with connect(f"ws://127.0.0.1:{cluster.door}/push") as line:
        line.send(answer_to(line.recv(), coordinator, keys_of(cluster, "phone").identity()))
        line.send(json.dumps({"endpoint": f"{service.origin}/phone", "keys": {}}))
        assert line.recv(timeout=PATIENCE_S).startswith(DONE)


def test_a_gateway_for_others_wants_a_certificate(enrolled: Path, tmp_path: Path) -> None:
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19) as cluster:
        for words, said in (
            (["--door", "0.0.0.0:7712"], "only on loopback"),
            (["--door", "home.example:7712"], "not a valid listen address"),
        ):
            done = cluster.run(COORDINATOR, "coordinator", "run", *words, passphrase=True)
            assert done.code in {2, 3}, done
            assert said in done.talk.splitlines()[-1], done


@dataclass
class DevicesWithPhone(Devices):
    """Devices among which `phone` joins with nothing but its link."""

    def begin(self, name: str, *words: str) -> Terminal:
        if name != "phone" or words[0] != "join":
            return super().begin(name, *words)
        shown = self.typed["home"].see(r"\n    (http://\S+)\n")[1]
        assert self.run("home", "phone", "link").stdout == f"{shown}\n"
        link = GatewayLink.read(shown)
        program = [sys.executable, str(LAUNCHER), f"ws://{link.where}"]
        self.typed[name] = Terminal(
            "join", str(link.invitation), *words[2:], env=self.people[name].env, program=program
        )
        return self.typed[name]


def test_a_phone_and_an_ordinary_device_sit_at_one_table(tmp_path: Path) -> None:
    """A phone gets from the invitation link to the first address, and a later link is available."""
    gateway = f"localhost:{free_port()}"
    devices = DevicesWithPhone(tmp_path)
    try:
        address = devices.all_the_way("--phone", "--page", "http://127.0.0.1:8080/", "--door", gateway)
        assert address.startswith("bcrt1p")
        shown = devices.run("home", "phone", "link")
        assert shown.stdout == f"d={gateway}\n"
        status = devices.run(
            "home", "status", "--datadir", str(root_of(devices, "home").root / "coordinator")
        )
        assert (
            f"gateway for phones at {gateway.replace('localhost', 'ws://127.0.0.1')}: phone" in status.stdout
        )
    finally:
        devices.close()
