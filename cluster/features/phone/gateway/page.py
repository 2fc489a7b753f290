"""Serve the phone app's files from the gateway itself. This is allowed on test networks only."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from cluster.errors import ConfigError
from cluster.features.phone.gateway.server import Answer
from cluster.io.presence import is_file

__all__ = ["Page"]

_CONTENT_TYPES = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".json": "application/json",
    ".mjs": "text/javascript; charset=utf-8",
    ".png": "image/png",
    ".svg": "image/svg+xml",
    ".txt": "text/plain; charset=utf-8",
    ".wasm": "application/wasm",
    ".webmanifest": "application/manifest+json",
}

_HEADERS = {
    "Cache-Control": "no-cache",
    "Content-Security-Policy": "frame-ancestors 'none'",  # the other directives are in the HTML
    "Cross-Origin-Opener-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class Page:
    """The phone web app's static files, served over HTTP. Files added after start-up are not served."""

    def __init__(self, folder: Path) -> None:
        """Index the directory. Raise ConfigError if it has no `index.html`."""
        self._files = {
            f"/{path.relative_to(folder).as_posix()}": path for path in folder.rglob("*") if is_file(path)
        }
        if "/index.html" not in self._files:
            raise ConfigError(
                f"{folder}: the phone app is not here (no index.html)", code="phone-app-missing"
            )
        self._files["/"] = self._files["/index.html"]

    def get(self, path: str, headers: Mapping[str, str]) -> Answer | None:
        """Return the file at `path`, or None. Use its `.gz` copy if there is one and the browser accepts gzip."""
        file = self._files.get(path)
        if file is None:
            return None
        response_headers = {
            "Content-Type": _CONTENT_TYPES.get(file.suffix, "application/octet-stream"),
            **_HEADERS,
        }
        compressed = self._files.get(f"/{file.name}.gz" if path == "/" else f"{path}.gz")
        if compressed is not None and "gzip" in headers.get("Accept-Encoding", ""):
            file, response_headers["Content-Encoding"] = compressed, "gzip"
        return Answer(file.read_bytes(), response_headers)
