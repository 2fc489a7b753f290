"""Where a door is, and how it is opened there: for the letters of phones, or for the table at which they join."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.gateway.page import Page
from cluster.gateway.server import OPEN_S, PAGE_S, Answer, GatewayServer, Talk, Tls

__all__ = ["GatewayAddress"]


@dataclass(frozen=True, slots=True)
class GatewayAddress:
    """Where it listens and how; `page` only where it serves the page itself."""

    host: str
    port: int
    tls: Tls | None = None
    origins: tuple[str, ...] = ()
    page: Page | None = None

    def open(self, talks: Mapping[str, Talk]) -> GatewayServer:
        """Open it for these; ConfigError when it cannot be."""

        def get(path: str, headers: Mapping[str, str]) -> Answer | None:
            return None if self.page is None else self.page.get(path, headers)

        return GatewayServer(
            self.host,
            self.port,
            talks=talks,
            get=get,
            origins=self.origins,
            tls=self.tls,
            patience_s=OPEN_S if self.page is None else PAGE_S,  # fetching a page takes longer
        )

    def url(self, port: int) -> str:
        """Where it listens, as status and log show it."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{'ws' if self.tls is None else 'wss'}://{host}:{port}"
