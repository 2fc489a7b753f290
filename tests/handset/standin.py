"""The page with a stub worker. Actions are answered here, and node queries by a real node in a simulated world.

This shows every state of a request, even the rare ones, in seconds. The tests of the built page use the real
worker and real processes.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from queue import Empty, SimpleQueue
from urllib.parse import urlsplit

from msgspec import convert
from msgspec.json import encode as encode_json
from worlds.nodes import NodeWorld

from cluster.admin.control.member_edits import suspended_by
from cluster.admin.members.member_reviews import own_policies, review_of
from cluster.admin.node_handler import NodeHandler, proof_of
from cluster.errors import ClusterError
from cluster.features.phone.device.chosen_files import review_files_at
from cluster.features.phone.device.members import still_held
from cluster.features.phone.device.wallet.payment_facts import stages
from cluster.features.phone.device.wallet.wallet_acts import GetStages
from cluster.protocol.inputs.forms import error_reply
from cluster.protocol.messages.codec import encode
from phone.build.shell import OVERLAY

HERE = Path(__file__).parent
PAGE = HERE.parents[1] / "phone" / "page"
KINDS = {
    ".html": "text/html",
    ".mjs": "text/javascript",
    ".js": "text/javascript",
    ".txt": "text/plain",
    ".css": "text/css",
    ".svg": "image/svg+xml",
    ".png": "image/png",
    ".webmanifest": "application/manifest+json",
}
INSTEAD = {"/worker.mjs": HERE / "standin_worker.mjs", "/sw.js": HERE / "standin_sw.js"}

SHELL = (HERE / "shell.js").read_text(encoding="utf-8")
"""The script that stands in for the Android app's `window.Shell`."""

Said = dict[str, object]


class Home(NodeWorld):
    """One owner's three devices, at the current time."""

    node_names = property(
        lambda self: ("home", "phone", "offline", *self._joined),
        lambda self, names: setattr(self, "_joined", tuple(n for n in names[3:] if not n.startswith("node"))),
    )
    _joined: tuple[str, ...] = ()

    def __init__(self, policy: str, **more: object) -> None:
        self.start_ms = time.time_ns() // 1_000_000
        super().__init__(policy, **more)


class Worker:
    """Answers the page's calls to its worker. `acts` maps action names to their handlers."""

    def __init__(
        self, world: Home | None = None, acts: Mapping[str, Callable[..., object]] | None = None
    ) -> None:
        self.world = world
        self.events: SimpleQueue[Said] = SimpleQueue()
        self.said: list[Said] = []
        self.passkey: object = []
        self.acts = {
            "state": lambda: {**MEMBER, "passkey": self.passkey},
            "live": lambda **_: {},
            "lock": dict,
            "check-kept": dict,
            "follow": dict,
            "bell": lambda: {"where": "", "ticket": ""},
            "upgrades": lambda **_: {"upgrades": []},
            "holdings": lambda **_: {},
            "alarms": lambda: {"alarms": []},
            "node-alarms": lambda **_: {"alarms": []},
            "payees": lambda **_: {"payees": []},
            "channels": lambda **_: {"wallets": []},
            "lightning": lambda **_: {"wallets": []},
            "stages": lambda pairs: stages(convert({"pairs": pairs}, GetStages), time.time_ns() // 1_000_000),
            "price": lambda **_: {},
            "new-address": lambda **_: {"index": 0, "is_reserved": True},
            **(acts or {}),
        }
        self._turn = threading.Lock()

    def answer(self, said: Said) -> Said:
        """Handle one action, and return a reply or an error in the worker's format."""
        act, secret = said.pop("act"), said.get("secret")
        self.said.append({"act": act, **said})
        try:
            if act == "ask":
                return {"reply": self.ask(said["request"], proven=bool(secret))}
            return {"reply": self.acts[act](**said)}
        except ClusterError as error:
            return error_reply(error)

    def ask(self, request: Said, *, proven: bool = False) -> Said:
        """Query the phone's node, creating the proof as the real worker does."""
        if request["do"] == "others":
            return {"others": {}}
        with self._turn:
            world = self.world
            seat = world.seats["phone"]
            if request["do"] == "review-files":
                return review_files_at(world.node("phone"), request)
            if request["do"] == "review-members":
                members, judge = world.node("phone").members, world.watch.judges["phone"].inner
                change = members.roster_store.open[bytes.fromhex(request["id"])]
                known, ages = own_policies(members.roster_store, judge), members.reported_ages_ms(change)
                review = review_of(change, members.roster_store, known, ages, now_ms=world.now.wall_ms)
                return {
                    **json.loads(encode_json(review)),
                    "suspends": suspended_by(change, members.roster_store),
                }
            handler = NodeHandler(
                world.node("phone"),
                encode(world.roster),
                world.watch.judges["phone"].inner,
                lambda: seat.disk,
            )
            if proven:
                challenge, _ = handler.handle({"do": "challenge"}, world.now, world.entropy())
                request = proof_of({**request, "challenge": challenge.challenge}, seat.identity.sign)
            facts, step = handler.handle(request, world.now, world.entropy())
            reply = encode_json(facts)
            if step is not None:
                world.perform("phone", step)
                world.run(ms=500)
                self.events.put({"event": "step"})
            roster_store = world.node("phone").members.roster_store
        added = {"still_holds": still_held(roster_store)} if request["do"] == "members" else {}
        return named({**json.loads(reply), **added})

    def goes_on(self, what: Callable[[], object]) -> None:
        """Change the world and notify the page."""
        with self._turn:
            what()
        self.events.put({"event": "step"})


def named(found: object) -> object:
    """Give the world's client the name that `assent start` would."""
    match found:
        case dict():
            return {key: named(value) for key, value in found.items()}
        case list():
            return [named(value) for value in found]
        case "client":
            return "home-client"
    return found


MEMBER = {
    "stage": "member",
    "role": "node",
    "name": "phone",
    "network": "regtest",
    "wallet": "savings",
    "release": "0" * 64,
    "door": "",
    "first_device": "home",
}


class Server(ThreadingHTTPServer):
    """Serves the page's files and the worker's answers on loopback, until the test ends."""

    daemon_threads = True

    def __init__(self, worker: Worker, *, is_app: bool = False) -> None:
        """With `is_app`, serve the Android app's copy of the page."""
        super().__init__(("127.0.0.1", 0), Handler)
        self.worker = worker
        self.folders = (OVERLAY, PAGE) if is_app else (PAGE,)
        self.of_the_shell = {
            "/runtime/tunnel.mjs": f'export const TUNNEL = "ws://127.0.0.1:{self.server_port}/token";',
            "/runtime/wrong-pin.txt": "",
        }
        self.url = f"http://localhost:{self.server_port}/"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    """Handles one browser request."""

    server: Server

    def do_GET(self) -> None:
        path = urlsplit(self.path).path
        if path in self.server.of_the_shell:
            self._give(self.server.of_the_shell[path].encode(), KINDS[Path(path).suffix])
            return
        files = (folder / (path.lstrip("/") or "index.html") for folder in self.server.folders)
        file = INSTEAD.get(path) or next(filter(Path.is_file, files), None)
        if file is None:
            self.send_error(404)
            return
        self._give(file.read_bytes(), KINDS[file.suffix])

    def do_POST(self) -> None:
        said = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/events":
            with suppress(Empty):  # at once: a page that was closed meanwhile would take the event with it
                self._give_json(self.server.worker.events.get_nowait())
                return
            self._give_json({})
            return
        self._give_json(self.server.worker.answer(said))

    def _give_json(self, what: object) -> None:
        self._give(json.dumps(what).encode(), "application/json")

    def _give(self, body: bytes, kind: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def handle(self) -> None:
        """Ignore errors from a page that was closed."""
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""
