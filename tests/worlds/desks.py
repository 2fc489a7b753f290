"""A company on btcd with real processes, and `assent ui` on each of its computers."""

from __future__ import annotations

import http.client
import json
import re
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

from e2e.joined import ASKED, OWN, QUICK, Devices
from e2e.terminals import Person, Terminal
from stored.clock_launcher import shifted_program
from worlds.btcd import FAUCET, Btcd
from worlds.waiting import PATIENCE_S, eventually

LINK = r"(http://127\.0\.0\.1:(\d+)/#t=([\w-]+))\r?\n"


def call(port: int, path: str, body: object = None, **headers: str | None) -> tuple[int, Any, Any]:
    """Ask the dashboard on this port as its own page would. A header that is None is left out."""
    usual = {
        "Host": f"127.0.0.1:{port}",
        "Origin": f"http://127.0.0.1:{port}",
        "Content_Type": "application/json",
    }
    data = body if isinstance(body, bytes) else json.dumps(body).encode()
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)) as connection:
        connection.putrequest("GET" if body is None else "POST", path, skip_host=True)
        for name, value in (usual | {"Content_Length": str(len(data))} | headers).items():
            if value is not None:
                connection.putheader(name.replace("_", "-"), value)
        connection.endheaders(None if body is None else data)
        response = connection.getresponse()
        is_json = response.headers["Content-Type"] == "application/json"
        return response.status, json.load(response) if is_json else response.read(), response.headers


class Desk:
    """`assent ui` in a terminal of one device. Call it with an act to get the reply, or the error."""

    def __init__(self, person: Person, terminal: Terminal | None = None) -> None:
        self.name, self.terminal = person.name, terminal or person.gives("ui", "--no-open")
        _, port, token = self.terminal.see(LINK).groups()
        self.port = int(port)
        self._session = call(self.port, "/session", {"token": token})[1]["session"]

    def link(self) -> str:
        self.terminal.type("")
        return self.terminal.see(LINK)[1]

    def __call__(self, act: str, **args: object) -> Any:
        said = call(self.port, "/act", {"act": act, **args}, Authorization=f"Bearer {self._session}")[1]
        return said.get("reply", said)

    def ask(self, do: str, secret: str = "", **fields: object) -> Any:
        return self("ask", request={"do": do, **fields}, secret=secret)

    def secret(self) -> str:
        return eventually(lambda: self("prove", passphrase=f"the passphrase of {self.name}").get("secret"))


class Company:
    """`home` is the first device, `office` and `vault` have only a node, `anna` and `ben` approve, `till` views."""

    def __init__(self, devices: Devices, btcd: Btcd, stack: ExitStack) -> None:
        self.devices, self.btcd, self._stack = devices, btcd, stack
        self._desks: dict[str, Desk] = {}

    def desk(self, name: str) -> Desk:
        if name not in self._desks:
            self._desks[name] = Desk(self.devices.people[name])
            self._stack.callback(self._desks[name].terminal.kill)
        return self._desks[name]

    def __call__(self, name: str, *words: str, unlocks: bool = False, exits: int = 0) -> Any:
        file = self.devices.root / f"{name}.pass"
        file.touch(0o600)
        file.write_text(f"the passphrase of {name}")
        done = self.devices.run(
            name, *words, "--json", *(("--passphrase-file", str(file)) if unlocks else ())
        )
        assert done.returncode == exits, done.stdout + done.stderr
        return json.loads(done.stdout)

    def restart_later(self, later_s: int, *treasurers: str) -> None:
        """Restart the nodes, and the dashboards of `home` and `treasurers`, with a clock that is this much ahead."""
        program, people = shifted_program(later_s * 10**9), self.devices.people

        def begin(name: str, *words: str) -> Terminal:
            terminal = Terminal(*words, env=people[name].env, program=program)
            self._stack.callback(terminal.kill)
            return terminal

        for name in self.devices.names:
            self(name, "stop")
        for name in self.devices.names:
            running = begin(name, "run")
            self._stack.callback(self.devices.run, name, "stop")
            running.answer("Passphrase: ", f"the passphrase of {name}")
            running.see("running on this device")
        for name in treasurers:
            self.desk(name).terminal.kill()
        for name in ("home", *treasurers):
            self._desks[name] = Desk(people[name], begin(name, "ui", "--no-open"))

    def invite_viewer(self) -> str:
        """Propose the viewer `till`, and return the fingerprint on its screen."""
        devices = self.devices
        owner = devices.people["till"] = Person(devices.root, "till")
        owner.is_warm = True
        self._stack.callback(devices.run, "till", "stop")
        home = devices.begin("home", "member", "add", "till", "--as", "viewer")
        till = devices.begin("till", "join", home.see(r"assent join (\S+)\n")[1], *QUICK)
        owner.sets_up(till)
        home_code, till_code = home.see(OWN)[1], till.see(OWN)[1]
        till.answer(ASKED, home_code)
        home.answer(ASKED, till_code)
        while "Passphrase" not in home.see(r"Passphrase: |\[y/N\]: ")[0]:
            home.type("y")
        home.type("the passphrase of home")
        words = re.findall(r"(\d+)\. ([a-z]+)", till.see(r"this fingerprint:(?s:.*?)12\. [a-z]+\n")[0])
        assert (till.end(), home.end()) == (0, 0), home.screen
        return " ".join(word for _, word in sorted(words, key=lambda pair: int(pair[0])))

    def add_viewer(self) -> None:
        devices, fingerprint = self.devices, self.invite_viewer()
        [change] = eventually(lambda: self("office", "member", "list")["changes"])
        for name in ("anna", "ben", "office"):
            self(name, "member", "approve", change["id"], "--fingerprint", fingerprint, "--yes", unlocks=True)
        eventually(lambda: self("home", "member", "list")["epoch"] == 2)
        till = devices.begin("till", "chain", "use", self.btcd.where)  # its first command fetches the wallet
        till.answer("Passphrase: ", "the passphrase of till")
        assert till.end() == 0, till.screen


@contextmanager
def a_company(root: Path) -> Iterator[Company]:
    devices = Devices(root, names=("home", "office", "vault"), treasurers=("anna", "ben"))
    with Btcd(root / "btcd", FAUCET) as btcd, closing(devices), ExitStack() as stack:
        btcd.mine(450)  # SegWit is active from block 432 on
        devices.all_the_way("--set-up", "company")
        for person in devices.people.values():
            person.is_warm = True
        company = Company(devices, btcd, stack)
        company("home", "chain", "use", btcd.where)
        yield company
