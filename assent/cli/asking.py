"""Speaking with the node or coordinator that runs on a data directory."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from msgspec import ValidationError, convert

from assent.cli.call import Call
from cluster.errors import ConfigError, PeerError, StateError, UsageError
from cluster.process.config import read_config
from cluster.process.control_socket import control_call
from cluster.storage.datadir import DataDir

__all__ = ["ask", "ask_node", "hex_prefix", "owner_of", "proven", "runs", "understood"]

Found = dict[str, object]
Answer = TypeVar("Answer")
Sign = Callable[[bytes], bytes]


def ask_node(datadir: DataDir, request: Found, timeout_s: float = 30.0) -> Found:
    """Ask the process that runs on this data directory; ConfigError when it is a client's, which has none."""
    role = read_config(datadir).role
    if role not in {"node", "coordinator"}:
        raise ConfigError(f"{datadir.path}: this is a {role}'s data directory, and no process runs for it")
    return control_call(datadir.control_socket, request, timeout_s)


def ask(datadir: DataDir, request: Found, answer: type[Answer], timeout_s: float = 30.0) -> Answer:
    """Ask the process that runs on this data directory; PeerError when its answer is not of this type."""
    return understood(ask_node(datadir, request, timeout_s), answer)


def understood(reply: Found, answer: type[Answer]) -> Answer:
    """A process's reply as a value of this type; PeerError when it is not one."""
    try:
        return convert(reply, answer)
    except ValidationError as error:
        raise PeerError(f"the reply makes no sense: {error}") from None


def proven(
    call: Call, datadir: DataDir, request: Found, answer: type[Answer], sign: Sign | None = None
) -> Answer:
    """Ask for what only the owner may: their identity key, or `sign` of `owner_of`, signs the request."""
    sign = sign or owner_of(call, datadir)
    challenge = ask_node(datadir, {"do": "challenge"})["challenge"]
    from cluster.admin.proofs import proof_of

    return ask(datadir, proof_of({**request, "challenge": challenge}, sign), answer)


def owner_of(call: Call, datadir: DataDir) -> Sign:
    """What signs for the owner of a running node: the passphrase is asked for, and opens the seed, once."""
    role = read_config(datadir).role
    if role != "node":
        raise ConfigError(
            f"{datadir.path}: this is a {role}'s data directory, and this command is for a node"
        )
    ask_node(datadir, {"do": "challenge"})  # before the passphrase is asked for: does the node run at all?
    seed = call.unlock(datadir)
    identity = seed.keys(datadir.network).identity()
    seed.wipe()
    return identity.sign


def runs(datadir: DataDir) -> bool:
    """Whether a node works on this data directory."""
    try:
        ask_node(datadir, {"do": "policy"})
    except StateError:
        return False
    return True


def hex_prefix(text: str, shows: str) -> str:
    """The beginning of an id that a person typed; UsageError names the command that `shows` the ids."""
    wanted = text.lower()
    if not 8 <= len(wanted) <= 64 or set(wanted) - set("0123456789abcdef"):
        raise UsageError(f"ID: give at least 8 hex digits of it; `{shows}` shows the ids")
    return wanted
