"""Keeps the control socket listening while the wallet service restarts itself, since commands find it by that."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from cluster.process.control_socket import ControlServer, Handler

__all__ = ["ServiceSocket"]


@dataclass(slots=True)
class ServiceSocket:
    """The socket at `path`. While no server has it, it listens at `descriptor`, and callers wait."""

    path: Path
    descriptor: int | None = None

    @contextmanager
    def serving(self, handler: Handler) -> Iterator[ControlServer]:
        """Yield a server. Only an exception closes the socket."""
        with closing(ControlServer(self.path, handler, inherited=self.descriptor)) as server:
            self.descriptor = None
            yield server
            self.descriptor = server.detach()

    def remove(self) -> None:
        """Delete the socket's file, before the process exits."""
        if self.descriptor is not None:
            self.path.unlink(missing_ok=True)
