"""The table of a control socket's verbs. Each row states the proof that a request needs, and the table checks it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from cluster.admin.control.request_fields import Json
from cluster.admin.control.requests import Request, field_readers
from cluster.admin.control.status_replies import Alarm
from cluster.errors import UsageError
from cluster.protocol.machine.parts import Feature, Parts
from cluster.protocol.machine.step import Now, Step

__all__ = ["Check", "Controlled", "Proof", "Result", "Verb", "VerbTable", "query"]


Result = tuple[Struct, Step | None]
"""A reply, and the records to commit before it is sent."""

Check = Callable[[Json, Now], None]
"""Raises AuthenticationError unless a request carries one kind of proof."""


class Proof(Enum):
    """What a request must carry. The owner's signature covers the request and a fresh challenge."""

    NONE = auto()
    OWNER = auto()
    OWNER_FOR_YES = auto()
    """The owner's signature to approve, and nothing to reject."""
    APPROVAL = auto()
    """Like `OWNER_FOR_YES`, but a token of `assent unlock` will do where the payment's policy allows one."""
    RELAYED = auto()
    """The owner's signature or a token, if the request to the wallet service could move funds."""
    UNLOCKING = auto()
    """The owner's signature over a challenge of `session-challenge`."""
    TOKEN = auto()


@dataclass(frozen=True, slots=True)
class Verb:
    """One row. `answer(request, now, entropy)` gets the parsed request, or the JSON if `request` is only a name."""

    request: type[Request[Any]] | str
    proof: Proof
    answer: Callable[[Any, Now, bytes], Result]


def query(request: type[Request[Any]] | str, answer: Callable[[Any, Now], Struct]) -> Verb:
    """Return the row of a request that needs no proof and stores nothing."""
    return Verb(request, Proof.NONE, lambda parsed, now, entropy: (answer(parsed, now), None))


class VerbTable:
    """Answers control requests by its rows. `unknown` is the error's text for any other verb."""

    def __init__(self, verbs: Iterable[Verb], checks: Mapping[Proof, Check], unknown: str) -> None:
        self._checks: dict[Proof, Check] = {**checks, Proof.NONE: lambda request, now: None}
        self._unknown = unknown
        self.rows: dict[str, Verb] = {}
        self.add(verbs)

    def add(self, verbs: Iterable[Verb]) -> None:
        """Add rows. Raise ValueError for a verb that has one already, or whose proof is not the one that it needs."""
        for verb in verbs:
            name, is_signed = verb.request, False
            if not isinstance(name, str):
                field_readers(
                    name
                )  # a wrong type must fail now, and not stop the process at the first request
                is_signed = name.needs_proof
                name = name.verb()
            if name in self.rows:
                raise ValueError(f"two rows answer the verb {name}")
            if verb.proof not in self._checks or (
                is_signed and verb.proof not in {Proof.OWNER, Proof.UNLOCKING}
            ):
                raise ValueError(f"the verb {name} cannot have the proof {verb.proof.name} here")
            self.rows[name] = verb

    def handle(self, request: Json, now: Now, entropy: bytes) -> Result:
        """Authenticate, parse and run one request. If ClusterError is raised, nothing has changed."""
        verb = self.rows.get(str(request.get("do")))
        if verb is None:
            raise UsageError(self._unknown, code="unknown-verb")
        self._checks[verb.proof](request, now)
        parsed = request if isinstance(verb.request, str) else verb.request.from_json(request)
        return verb.answer(parsed, now, entropy)


@dataclass(frozen=True)
class Controlled[M](Feature[M]):
    """A feature with verbs, which are always there, and with status sections and alarms once it is loaded."""

    verbs: Callable[[M], Iterable[Verb]] = lambda machine: ()
    status: Callable[[M, Now], Mapping[str, object]] = lambda machine, now: {}
    alarms: Callable[[M, Now], Iterable[Alarm]] = lambda machine, now: ()


def controlled[M](parts: Parts[M], *, loaded: bool = False) -> list[Controlled[M]]:
    """Return the features that add to a machine's control socket, or only the loaded ones."""
    features = (feature for feature in parts.features if not loaded or feature.name in parts.loaded)
    return [feature for feature in features if isinstance(feature, Controlled)]


def with_sections[S: Struct, M](status: S, machine: M, parts: Parts[M], now: Now) -> S:
    """Add the features' sections that are not empty. One without a field of its own goes under `features`."""
    sections = [feature.status(machine, now) for feature in controlled(parts, loaded=True)]
    filled = {name: value for section in sections for name, value in section.items() if value}
    own = {name: filled.pop(name) for name in status.__struct_fields__ if name in filled}
    return replace(status, **own, **({"features": filled} if filled else {}))
