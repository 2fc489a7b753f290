"""`assent node run` and `assent coordinator run`: in the foreground, until told to stop."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent._client.values import gatherer_of
from assent._device.program import handed_seed
from assent.cli.call import NETWORKS, Call, common, passphrase_options
from assent.cli.log import Log
from cluster.keys.seed import Keys
from cluster.machine.step import Notice, Question
from cluster.process.gateway_config import GatewayConfig
from cluster.process.hardening import MEMORY_BYTES, bound_memory, lock_memory, raise_descriptors
from cluster.process.party import Party, opened
from cluster.process.sandbox import shut_out
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir

if TYPE_CHECKING:
    from cluster.process.serving import Ready
    from cluster.process.serving_coordinator import Beside

__all__ = ["coordinator", "node"]

GATEWAY_HERE = GatewayConfig().listen


@click.group()
def coordinator() -> None:
    """Run the coordinator."""


@click.group()
def node() -> None:
    """Run a node."""


_with_transcript = click.option(
    "--transcript",
    type=click.Path(path_type=Path),
    help="Append every letter that is heard and said to this private file, for `assent audit`.",
)


@coordinator.command("run")
@common
@passphrase_options
@_with_transcript
@click.option("--seed-fd", type=click.IntRange(0), hidden=True, help="Read its seed from this descriptor.")
@click.option(
    "--door",
    is_flag=False,
    flag_value=GATEWAY_HERE,
    metavar="[HOST:PORT]",
    help=f"Let phones in there (default: {GATEWAY_HERE}); `door:` in config.yaml says more.",
)
@click.option("--door-page", is_flag=True, help="Let the door serve the page too (regtest and signet).")
def coordinator_run(
    call: Call, transcript: Path | None, *, seed_fd: int | None, door: str | None, door_page: bool
) -> None:
    """Carry letters between clients and nodes, until told to stop (Ctrl-C or SIGTERM)."""
    from cluster.process.serving import check_backend
    from cluster.process.serving_coordinator import serve_coordinator

    check_backend()
    log, datadir = Log("coordinator"), call.locate("coordinator")
    if seed_fd is not None and (fault := shut_out(*_secrets_beside(datadir))):
        log.warning("this process could read its device's sealed seed", why=fault)
    with opened(datadir, "coordinator") as party:
        beside = _beside(party, door, log, serves_page=door_page)
        keys = _unlocked(call, party, log, seed_fd)
        number = serve_coordinator(
            party,
            keys,
            lambda facts: _ready(call, facts, log),
            on_record=lambda kinds: _record(log, kinds),
            transcript=transcript,
            beside=beside,
        )
    _stopped(log, number)


def _beside(
    party: Party, listen: str | None, log: Log, *, serves_page: bool
) -> Callable[[], AbstractContextManager[Beside]] | None:
    """What opens door and bell, if there are to be any; what is wrong with them is said before anything begins."""
    gateway = party.config.door
    if listen is not None or serves_page:
        gateway = gateway or GatewayConfig()
        gateway = replace(gateway, listen=listen or gateway.listen)
        gateway = replace(gateway, serves_page=True, page="") if serves_page else gateway
    if gateway is None and not party.config.tell:
        return None
    from assent._device.gateway import open_phones

    if gateway is not None:
        gateway.check()
    return partial(open_phones, gateway, party, lambda text: log.warning("nobody was told", why=text))


@node.command("run")
@common
@passphrase_options
@_with_transcript
@click.option(
    "--rescue",
    "rescuers",
    multiple=True,
    help="Let this member of the roster gather a rescue, and nothing else: NAME=tcp://HOST:PORT (assent rescue).",
)
def node_run(call: Call, transcript: Path | None, *, rescuers: tuple[str, ...]) -> None:
    """Judge and sign by this node's policy, until told to stop (Ctrl-C or SIGTERM)."""
    from cluster.process.serving import check_backend
    from cluster.process.serving_node import serve_node

    check_backend()
    log = Log("node")

    def asked(question: Question) -> None:
        log.info("the owner is asked", id=question.subject.hex()[:16], see="assent pending")

    def told(notice: Notice) -> None:
        if notice.code:  # its words name nodes and numbers of records, and no money
            log.warning("alarm", code=notice.code, what=notice.text, see="assent status")
            return
        log.warning("a notice of the policy", id=notice.subject.hex()[:16], see="assent status")

    def store_news(text: str) -> None:
        log.warning("the state store", says=text, see="assent status")

    with opened(call.locate(), "node") as party:
        keys = _unlocked(call, party, log)
        number = serve_node(
            party,
            keys,
            lambda facts: _ready(call, facts, log),
            rescuers=dict(_rescuer(party.need_roster(), text) for text in rescuers),
            on_question=asked,
            on_notice=told,
            on_record=lambda kinds: _record(log, kinds),
            on_store=store_news,
            transcript=transcript,
        )
    _stopped(log, number)


def _rescuer(roster: Roster, text: str) -> tuple[bytes, str]:
    """Who gathers a rescue (identity key), and where; UsageError."""
    found = gatherer_of(text, roster, "--rescue")
    return found.identity, found.endpoint


def _stopped(log: Log, number: int) -> None:
    """SIGTERM is how a service ends; Ctrl-C is an interruption, and its exit code says so."""
    log.info("stopped", signal=signal.Signals(number).name if number else "none")
    if number == signal.SIGINT:
        raise KeyboardInterrupt


def _unlocked(call: Call, party: Party, log: Log, seed_fd: int | None = None) -> Keys:
    """The party's keys, in a process that keeps them to itself as far as the system lets it.

    `assent run` has opened the seed already, and hands it over by a descriptor (`seed_fd`).
    """
    party.need_roster()
    raise_descriptors()
    fault = lock_memory(MEMORY_BYTES)
    if fault:
        log.warning("secrets may reach the swap", why=fault)
    seed = call.unlock(party.datadir) if seed_fd is None else handed_seed(seed_fd)
    bound_memory(MEMORY_BYTES)  # not before: checking the passphrase takes much memory, once
    return party.keys(seed)


def _secrets_beside(datadir: DataDir) -> list[Path]:
    """What a coordinator that `assent run` began could open a node's share with, or ask for payments."""
    found = [DataDir(datadir.root.parent, network).path for network in NETWORKS]
    if given := os.environ.get("CREDENTIALS_DIRECTORY"):
        # systemd's: all of a service can read its passphrase there. Who is not root may not list what is above it.
        found.append(Path(given).parent)
    if runtime := os.environ.get("XDG_RUNTIME_DIR"):
        found.append(Path(runtime))  # the tokens of unlocked terminals
    own = datadir.path.resolve()
    return [one for one in found if not own.is_relative_to(one.resolve())]


def _ready(call: Call, facts: Ready, log: Log) -> None:
    where = ", ".join(facts.where)
    verb = "listening at" if facts.role == "coordinator" else "dialling"
    call.output.talk(f"ready {facts.role} {facts.name} on {facts.network}, {verb} {where}")
    if facts.role == "node" and not facts.has_policy:
        log.warning("no policy is in force: everything is refused", see="assent policy set FILE")
    call.output.give(
        {
            "ready": True,
            "role": facts.role,
            "name": facts.name,
            "network": facts.network,
            "where": list(facts.where),
        },
        "",
    )


def _record(log: Log, kinds: Sequence[str]) -> None:
    """Which kinds of records a step wrote, and never what is in them."""
    told = [kind for kind in kinds if kind not in {"clock", "boot"}]
    if told:
        log.info("remembered", kinds=" ".join(told))
