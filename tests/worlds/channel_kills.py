"""Takes channels with lnd through their life, and kills the host or a member at a chosen point of each stage."""

from __future__ import annotations

import json
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from threading import Event
from typing import Any, NamedTuple

from e2e import crash_launcher
from e2e.crash_launcher import Moment
from worlds.channel_cluster import DEPTH, AnchoredCluster, ChannelCluster
from worlds.lnd import Lnd, LndError, confirm, until

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.errors import ClusterError

LAUNCHER = Path(crash_launcher.__file__).with_name("channel_crash_launcher.py")
HOST, MEMBER = "host", "member"
SATS, PUSH_SATS = 500_000, 200_000
TRIES = 3
"""A kill spoils one try, and the next may come before the process is back."""

TAIL_S = 1.5
"""How long a stage's last messages get. If that is too short, a point is reported as not reached."""


class Point(NamedTuple):
    """A moment in one stage of a channel's life, at which the host dies, or the first member that reaches it."""

    stage: str
    victim: str
    moment: Moment

    def __str__(self) -> str:
        return f"{self.stage}: {self.victim} {self.moment}"


class MortalCluster(AnchoredCluster):
    """A cluster whose host and members run under `channel_crash_launcher.py`."""

    def program(self, name: str) -> list[str]:
        if name == CLIENT:
            return super().program(name)
        plan = self.plan(HOST if name == COORDINATOR else MEMBER)
        return [sys.executable, str(LAUNCHER), str(plan), str(self.root / f"{name}.trace")]

    def plan(self, victim: str) -> Path:
        return self.root / f"{victim}.plan"

    def events(self, name: str) -> list[tuple[str, str]]:
        lines = (self.root / f"{name}.trace").read_text().splitlines(keepends=True)
        return [(event["what"], event["kind"]) for event in (json.loads(s) for s in lines if s[-1] == "\n")]


@dataclass
class Lives:
    """Lives of channels in one cluster. `found` has the points of the stages that ran without a kill."""

    world: ChannelCluster
    lnd: Lnd
    killed: list[Point]
    missed: list[Point]
    found: list[Point] = field(default_factory=list)
    _point: Point | None = None

    def __post_init__(self) -> None:
        self.cluster = self.world.cluster
        self.node_id = self.world.listing()["node_id"]

    def live(self, stages: Mapping[str, Point | None]) -> None:
        """Run the named stages of one channel, each with its kill, and check the wallet's balance to the sat."""
        world, before_sats = self.world, self.world.balance_sats()
        channel = None
        for name, point in stages.items():
            with self._stage(name, point):
                channel = STAGES[name](self, channel)
        close = channel["closing_txid"]
        if channel["we_fund"]:
            gain_sats = -world.fees_sats(channel["funding_txid"], close)
        else:  # both sides offer a close, and the one whose offer is mined pays for it
            gain_sats = PUSH_SATS - (0 if PUSH_SATS in world.amounts_sats(close) else world.fees_sats(close))
        assert world.balance_sats() == before_sats + gain_sats
        assert [member["trouble"] for member in world.listing()["members"]] == [""] * 3

    # The stages. Each repeats only what a user would: a command that has failed, and lnd's call.

    def we_open(self, _: None) -> Mapping[str, Any]:
        self.lnd.catch_up()
        target = f"{self.lnd.key}@127.0.0.1:{self.lnd.port}"
        txid = self._command("open", target, f"{SATS}sat", "--fee", "2sat/vB")["funding_txid"]
        return self._confirmed(txid)

    def lnd_opens(self, _: None) -> Mapping[str, Any]:
        def begin() -> str:
            self.lnd.catch_up()
            self.world.until("lnd is connected", self._call)
            return self.lnd.begin_channel(self.node_id, SATS, push_sat=PUSH_SATS, commitment_type="TAPROOT")

        return self._confirmed(self._tried(begin))

    def htlc(self, channel: Mapping[str, Any]) -> Mapping[str, Any]:
        txid = self._usable(channel)
        self.world.fail_htlc(self.lnd, channel)
        return self._shown(txid, phase="open", ours_sats=PUSH_SATS, theirs_sats=SATS - PUSH_SATS)

    def we_close(self, channel: Mapping[str, Any]) -> Mapping[str, Any]:
        self._command("close", channel["id"], "--yes", "--fee", "5sat/vB")
        return self._closed(channel)

    def lnd_closes(self, channel: Mapping[str, Any]) -> Mapping[str, Any]:
        with self.lnd.closing_channel(f"{self._usable(channel)}/{channel['funding_vout']}"):
            self._shown(channel["funding_txid"], ending="mutual")
        # After a reconnection lnd offers 153 sat, which no node relays. Its signed offer then needs one of ours.
        return self.we_close(channel) if self._has_killed() else self._closed(channel)

    def _confirmed(self, txid: str) -> Mapping[str, Any]:
        confirm(self.world.btcd, txid, DEPTH)
        theirs = self.world.until("lnd can use the channel", lambda: self.lnd.channel(txid))
        # Until then, lnd answers `shutdown` with an error.
        until("lnd's graph has the channel", lambda: self.lnd("GET", f"/v1/graph/edge/{theirs['chan_id']}"))
        return self._shown(txid, phase="open")

    def _shown(self, txid: str, **fields: object) -> Mapping[str, Any]:
        """Wait until a channel has these fields. The host may be dead meanwhile."""
        wanted = {"funding_txid": txid, **fields}.items()

        def look() -> Mapping[str, Any] | None:
            channels = self.world.run("list").facts.get("channels", ())
            return next((channel for channel in channels if wanted <= channel.items()), None)

        return self.world.until(f"the channel has {fields}", look, 0.5)

    def _closed(self, channel: Mapping[str, Any]) -> Mapping[str, Any]:
        self.world.spender(channel["funding_txid"], channel["funding_vout"])
        self.world.btcd.mine(DEPTH)
        return self._shown(channel["funding_txid"], phase="closed", ending="mutual")

    def _usable(self, channel: Mapping[str, Any]) -> str:
        self.world.until("lnd can use the channel", lambda: self.lnd.channel(channel["funding_txid"]))
        return channel["funding_txid"]

    def _command(self, *words: str) -> Mapping[str, Any]:
        return self._tried(lambda: self.world.run(*words, "--wait", "0s").need())

    def _tried(self, action: Callable[[], Any]) -> Any:
        for _ in range(TRIES - 1):
            try:
                return action()
            except (ClusterError, LndError) as error:
                if not self._has_killed():
                    raise
                print("repeating after:", error, flush=True)
                self._await_members()
        return action()

    def _await_members(self) -> None:
        def are_awake() -> bool:
            members = self.world.run("list").facts.get("members", ())
            return sum(member["is_awake"] for member in members) == 3

        self.world.until("all members are awake", are_awake, 0.3)

    def _call(self) -> bool:
        with suppress(LndError):
            if self.lnd.is_connected(self.node_id):
                return True
            self.lnd("POST", "/v1/peers", addr={"pubkey": self.node_id, "host": self.world.listens})
        return False

    # Killing.

    def _has_killed(self) -> bool:
        return self._point is not None and not self.cluster.plan(self._point.victim).exists()

    @contextmanager
    def _stage(self, name: str, point: Point | None) -> Iterator[None]:
        self._point = point
        if point is None:
            with self._observed(name):
                yield
            return
        print("trying", point, flush=True)
        plan, is_over = self.cluster.plan(point.victim), Event()
        plan.with_suffix(".new").write_text(f"{time.monotonic_ns()} {point.moment}")
        plan.with_suffix(".new").replace(plan)
        with ThreadPoolExecutor(1) as pool:
            restarting = pool.submit(self._restart, plan, is_over)
            try:
                yield
                with suppress(TimeoutError):
                    restarting.result(TAIL_S)
            finally:
                is_over.set()
        (self.killed if restarting.result() else self.missed).append(point)
        print("survived" if restarting.result() else "not reached", point, flush=True)
        self._await_members()

    def _restart(self, plan: Path, is_over: Event) -> bool:
        """Restart the process that dies. Return False if the stage ends first."""
        running = self.cluster.running
        while not (dead := [name for name, process in running.items() if process.poll() is not None]):
            if is_over.is_set():
                with suppress(FileNotFoundError):  # a process has taken the plan, and is about to die
                    plan.unlink()
                    return False
            time.sleep(0.02)
        assert [running[name].returncode for name in dead] == [-signal.SIGKILL]
        self.cluster.stop(*dead)
        self.cluster.start(*dead)
        return True

    @contextmanager
    def _observed(self, stage: str) -> Iterator[None]:
        starts = {name: len(self.cluster.events(name)) for name in self.cluster.running}
        yield
        time.sleep(TAIL_S)
        counts = {HOST: Counter(), MEMBER: Counter()}
        for name, start in starts.items():
            counts[HOST if name == COORDINATOR else MEMBER] |= Counter(self.cluster.events(name)[start:])
        self.found += [
            Point(stage, victim, Moment(what, kind, count, moment))
            for victim, events in counts.items()
            for (what, kind), total in sorted(events.items())
            for count in range(1, total + 1)
            for moment in (("after",) if what == "receive" else ("before", "after"))
        ]


STAGES = {
    "we open": Lives.we_open,
    "lnd opens": Lives.lnd_opens,
    "htlc": Lives.htlc,
    "we close": Lives.we_close,
    "lnd closes": Lives.lnd_closes,
}
