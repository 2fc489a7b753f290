"""The page's files, as the door itself serves them on networks for trying."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from cluster.errors import ConfigError
from cluster.gateway.server import Answer

__all__ = ["Page"]

_KINDS = {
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
    "Content-Security-Policy": "frame-ancestors 'none'",  # the rest stands in the page, for any other server
    "Cross-Origin-Opener-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class Page:
    """The files of one folder, by the paths that a browser asks for; no other path leads anywhere."""

    def __init__(self, folder: Path) -> None:
        """ConfigError when no page is there."""
        self._files = {
            f"/{path.relative_to(folder).as_posix()}": path for path in folder.rglob("*") if path.is_file()
        }
        if "/index.html" not in self._files:
            raise ConfigError(f"{folder}: no page is here")
        self._files["/"] = self._files["/index.html"]

    def get(self, path: str, headers: Mapping[str, str]) -> Answer | None:
        """A file, packed where it lies there so and the browser takes it; None where there is none."""
        file = self._files.get(path)
        if file is None:
            return None
        found = {"Content-Type": _KINDS.get(file.suffix, "application/octet-stream"), **_HEADERS}
        packed = self._files.get(f"/{file.name}.gz" if path == "/" else f"{path}.gz")
        if packed is not None and "gzip" in headers.get("Accept-Encoding", ""):
            file, found["Content-Encoding"] = packed, "gzip"
        return Answer(file.read_bytes(), found)
