"""The gateway's listening address and options, used both by a running coordinator and by the pairing server."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.features.phone.gateway.page import Page
from cluster.features.phone.gateway.probe import PROBE_PATH, ProbeEndpoint
from cluster.features.phone.gateway.server import OPEN_S, PAGE_S, Answer, GatewayServer, Handler, Tls

__all__ = ["GatewayAddress"]


@dataclass(frozen=True, slots=True)
class GatewayAddress:
    """The settings needed to start the phone gateway. `page` is the phone web app, if the gateway serves it."""

    host: str
    port: int
    tls: Tls | None = None
    origins: tuple[str, ...] = ()
    page: Page | None = None

    def open(self, handlers: Mapping[str, Handler]) -> GatewayServer:
        """Start a server with one WebSocket handler for each path. Raise ConfigError if it cannot listen."""

        def get(path: str, headers: Mapping[str, str]) -> Answer | None:
            return None if self.page is None else self.page.get(path, headers)

        return GatewayServer(
            self.host,
            self.port,
            handlers={PROBE_PATH: ProbeEndpoint(), **handlers},
            get=get,
            origins=self.origins,
            tls=self.tls,
            timeout_s=OPEN_S if self.page is None else PAGE_S,  # downloading the app takes longer
        )

    def url(self, port: int) -> str:
        """Return the gateway's `ws://` or `wss://` URL, for status and log output."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{'ws' if self.tls is None else 'wss'}://{host}:{port}"
