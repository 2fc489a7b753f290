"""Write a device's metrics in the text format of Prometheus."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache
from typing import TYPE_CHECKING

from assent._device.monitoring.catalogue import METRICS, PREFIX, Sample
from assent._device.monitoring.process_samples import process_samples
from assent._device.monitoring.readings import Reading, Role, read_parties
from cluster.io.storage.datadir import DataDir

if TYPE_CHECKING:
    from prometheus_client.metrics_core import Metric

__all__ = ["CONTENT_TYPE", "metrics_text"]

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
"""The HTTP content type of `metrics_text`."""


def metrics_text(datadirs: Iterable[DataDir], *, needs_service: bool = False) -> bytes:
    """Return the metrics of these parties. `needs_service` is as for `health`.

    Raises:
        ClusterError: a party's public.json cannot be read. Any other failure shows in the metrics.
    """
    from prometheus_client import generate_latest  # a health check does not need it

    return generate_latest(_Scrape(read_parties(datadirs, needs_service=needs_service)))


class _Scrape:
    """A collector for `prometheus_client` that holds the values of one moment."""

    def __init__(self, readings: Iterable[Reading]) -> None:
        self._values: dict[str, dict[tuple[str, ...], float]] = {name: {} for name in METRICS}
        for reading in readings:
            for sample in _samples(reading):
                labels = (reading.role, reading.name, *sample.labels)
                self._values[sample.metric][tuple(map(str, labels))] = float(sample.value)

    def collect(self) -> Iterator[Metric]:
        from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

        for name, metric in METRICS.items():
            kind = CounterMetricFamily if name.endswith("_total") else GaugeMetricFamily
            family = kind(PREFIX + name, metric.help, labels=("role", "name", *metric.labels))
            for labels, value in self._values[name].items():
                family.add_metric(labels, value)
            if family.samples:
                yield family


def _samples(reading: Reading) -> Iterator[Sample]:
    yield from process_samples(reading, _version())
    # A standby's figures are old, and would raise alerts about payments that the writer has finished.
    if reading.role is Role.SERVICE and (reading.store is None or reading.store.role == "writer"):
        from assent._device.monitoring.wallet_samples import wallet_samples

        yield from wallet_samples(reading)


@cache
def _version() -> str:
    from importlib.metadata import version

    return version("assent")
