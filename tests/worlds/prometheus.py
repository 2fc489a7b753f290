"""A real Prometheus on loopback, its `promtool`, and a reader of the text that it scrapes."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

import pytest
from prometheus_client.parser import text_string_to_metric_families
from worlds.waiting import PATIENCE_S

REPOSITORY = Path(__file__).resolve().parents[2]


def program(name: str) -> str:
    """Return the path of `prometheus` or `promtool`, or skip the calling test."""
    unpacked = REPOSITORY / "build" / "prometheus" / "usr" / "bin"
    return shutil.which(name, path=f"{os.environ['PATH']}:{unpacked}") or pytest.skip("needs Prometheus")


def promtool(*words: object, given: str = "") -> None:
    """Run `promtool`, and fail with its output unless it succeeds."""
    command = [program("promtool"), *map(str, words)]
    done = subprocess.run(command, input=given, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def values_in(text: bytes | str) -> dict[str, float]:
    """Return the samples by short keys such as `balance_sats available main`: labels in order, except role and name."""
    families = text_string_to_metric_families(text.decode() if isinstance(text, bytes) else text)
    values = {}
    for sample in (sample for family in families for sample in family.samples):
        labels = [value for key, value in sorted(sample.labels.items()) if key not in {"role", "name"}]
        values[" ".join(filter(None, [sample.name.removeprefix("assent_"), *labels]))] = sample.value
    return values


class Prometheus:
    def __init__(self, port: int) -> None:
        self._port = port

    def get(self, path: str, **query: str) -> dict:
        """Return the data of an API call. An invalid query raises HTTPError."""
        url = f"http://127.0.0.1:{self._port}/api/v1/{path}?{urlencode(query)}"
        with build_opener(ProxyHandler({})).open(url, timeout=PATIENCE_S) as response:
            return json.load(response)["data"]

    def is_ready(self) -> bool:
        try:
            return bool(self.get("targets")["activeTargets"]) and self.values("1 + vector(1)") == [2]
        except OSError:
            return False

    def values(self, query: str) -> list[float]:
        return sorted(float(series["value"][1]) for series in self.get("query", query=query)["result"])


@contextmanager
def running_prometheus(config: Path) -> Iterator[Prometheus]:
    port = free_port()
    options = {
        "config.file": config,
        "storage.tsdb.path": config.with_name("data"),
        "web.listen-address": f"127.0.0.1:{port}",
    }
    command = [program("prometheus"), *(f"--{name}={value}" for name, value in options.items())]
    with config.with_name("prometheus.log").open("wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)
    try:
        yield Prometheus(port)
    finally:
        process.kill()
        process.wait()
