"""Records the message sizes and commits of one signature in an in-memory cluster.

This uses the tests' `World`, so `tests` must be on the path, as in `make bench`.
"""

from __future__ import annotations

from dataclasses import dataclass

from worlds.wire import Envelope
from worlds.world import World

from bench.living import spend
from cluster.protocol.machine.step import Step
from cluster.protocol.messages.kinds import Kind


@dataclass(frozen=True, slots=True)
class Sizes:
    """The size in bytes of each message that the client waits for."""

    request: int
    propose: int
    verdict: int
    nonces: int
    order: int
    psigs: int
    final: int


@dataclass(frozen=True, slots=True)
class Commits:
    """The sizes of the records of each commit that the client waits for, in bytes."""

    coordinator_request: tuple[int, ...]
    node_judgement: tuple[int, ...]
    node_signing: tuple[int, ...]
    coordinator_final: tuple[int, ...]

    @property
    def series(self) -> tuple[tuple[int, ...], ...]:
        """The four commits, in order."""
        return (self.coordinator_request, self.node_judgement, self.node_signing, self.coordinator_final)


_NAMES = {
    Kind.REQUEST: "request",
    Kind.PROPOSE: "propose",
    Kind.VERDICT: "verdict",
    Kind.NONCES: "nonces",
    Kind.ORDER: "order",
    Kind.PARTIAL_SIGNATURES: "psigs",
    Kind.FINAL: "final",
}


class _Observed(World):
    """A test world that records the size of the first message of each kind, and every commit."""

    def __init__(self, t: int, n: int) -> None:
        self.sizes: dict[str, int] = {}
        self.commits: list[tuple[str, tuple[str, ...], tuple[int, ...]]] = []
        super().__init__(t, n, hook=self._look)

    def _look(self, envelope: Envelope) -> list[Envelope]:
        if envelope.kind in _NAMES:
            self.sizes.setdefault(_NAMES[envelope.kind], len(envelope.letter))
        return [envelope]

    def perform(self, name: str, step: Step) -> None:
        """Record the step's commit, then perform the step."""
        if step.store:
            kinds = tuple(record.kind for record in step.store)
            self.commits.append((name, kinds, tuple(len(record.body + record.side) for record in step.store)))
        super().perform(name, step)


def observed(*, inputs: int, t: int, n: int) -> tuple[Sizes, Commits]:
    """Return the message sizes and commits of one t-of-n signature with `inputs` inputs."""
    world = _Observed(t, n)
    wallet = world.make_wallet()
    world.commits.clear()
    view = world.request(wallet, spend(wallet, inputs=inputs, number=0))
    if not world.run(lambda: view.final is not None):
        raise RuntimeError(f"the cluster in memory did not sign: {view.state} {view.codes}")
    signer = next(name for name, kinds, _ in world.commits if "signed" in kinds)
    path = [(name, sizes) for name, _, sizes in world.commits if name in {"coord", signer}]
    before_final = [sizes for _, sizes in path[:4]]
    if [name for name, _ in path[:4]] != ["coord", signer, signer, "coord"]:
        raise RuntimeError("signing no longer takes the four commits that the baseline assumes")
    return Sizes(**world.sizes), Commits(*before_final)
