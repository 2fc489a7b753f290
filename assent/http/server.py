"""Runs the HTTP API in a thread of the wallet service."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from threading import Thread
from typing import TYPE_CHECKING, Any

from assent._client.service_config import HttpConfig
from assent.events import Event, Progress
from assent.http.failures import RequestFailed
from assent.http.handlers import Handlers
from cluster.errors import ConfigError
from cluster.features.phone.gateway.server import Tls
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import ConnectionKeys

if TYPE_CHECKING:
    from assent._client.channels.offer_replies import OfferDesk

__all__ = ["HttpListening", "serving_http"]

_BACKLOG = 1_024


class HttpListening(Event, frozen=True):
    """The HTTP API accepts connections."""

    url: str

    def describe(self) -> str:
        """Return where the API listens."""
        return f"HTTP API listening on {self.url}"


@contextmanager
def serving_http(
    progress: Progress,
    datadir: DataDir,
    keys: ConnectionKeys,
    config: HttpConfig,
    desks: dict[bytes, OfferDesk] | None = None,
) -> Iterator[int]:
    """Serve the API for the duration of a `with` block, and yield its port. The wallets' workers serve `desks`.

    Raises:
        ConfigError: the extra `http` is not installed, the certificate is unusable, or the port is taken.
    """
    try:
        from assent.http.app import create_app
        from assent.http.connections import Connections
    except ImportError as error:
        raise ConfigError(
            f"the HTTP API needs the package {error.name}; install Assent with its extra, as assent[http], "
            "or remove `http` from service.yaml",
            code="missing-extra",
        ) from None
    tls = Tls(config.certificate, config.key) if config.certificate and config.key else None
    desks = {} if desks is None else desks
    with _listener(config) as listener, closing(Handlers(progress, datadir, keys, desks)) as handlers:
        connections = Connections(create_app(progress, handlers, config.requests_per_second), tls)
        loop, port = asyncio.new_event_loop(), listener.getsockname()[1]
        loop.set_exception_handler(lambda _, context: _report(progress, context))
        accepting = loop.create_task(connections.accept(listener))
        thread = Thread(target=_run, args=(loop, accepting), name="http", daemon=True)
        thread.start()
        try:
            progress(HttpListening(f"{'https' if tls else 'http'}://{_address(config.host, port)}"))
            yield port
        finally:
            loop.call_soon_threadsafe(accepting.cancel)
            thread.join()


def _run(loop: asyncio.AbstractEventLoop, accepting: asyncio.Task[None]) -> None:
    async def serve() -> None:
        with suppress(asyncio.CancelledError):
            await accepting

    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        runner.run(serve())


def _report(progress: Progress, context: dict[str, Any]) -> None:
    """Log the type of an exception in the event loop. asyncio's own report could show a request's bytes."""
    error = context.get("exception")
    if isinstance(error, Exception) and not isinstance(error, OSError):
        progress(RequestFailed.of(error))


def _listener(config: HttpConfig) -> socket.socket:
    family = socket.AF_INET6 if ":" in config.host else socket.AF_INET
    try:
        listener = socket.create_server((config.host, config.port), family=family, backlog=_BACKLOG)
    except OSError as error:
        raise ConfigError(
            f"the HTTP API cannot listen on {_address(config.host, config.port)} "
            f"({os.strerror(error.errno or 0).lower()}); choose another `listen` in service.yaml",
            code="cannot-listen",
        ) from None
    listener.setblocking(False)
    return listener


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
