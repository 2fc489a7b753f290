"""A pytest plugin that writes one JSON line for each test and shared fixture: its cost, and the guards true in it."""

import json
import os
from contextlib import contextmanager
from pathlib import Path
from time import perf_counter, process_time  # bound here, because tests replace the clocks

import pytest
from guards import probes


class Recorder:
    """Charges work to the test or the shared fixture that does it."""

    def __init__(self, file):
        self._file = file
        self._open = []
        self._fixtures = {}
        self._clocks = process_time(), perf_counter()

    def _charge(self):
        cpu_s, wall_s = self._clocks
        self._clocks = process_time(), perf_counter()
        reached = probes.take_reached()
        for record in self._open[-1:]:
            record["reached"].update(reached)
            # Waiting counts too, but less than a busy machine stretches it.
            record["cost_s"] += max(process_time() - cpu_s, (perf_counter() - wall_s) / 5)

    @contextmanager
    def _recording(self, name):
        self._charge()
        self._open.append({"name": name, "cost_s": 0, "reached": set()})
        try:
            yield
        finally:
            self._charge()
            print(json.dumps(self._open.pop(), default=sorted), file=self._file, flush=True)

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef, request):
        if request.scope == "function":
            return (yield)
        name = self._fixtures[fixturedef] = (
            f"{request.node.nodeid}::{fixturedef.argname}[{request.param_index}]"
        )
        with self._recording(name):
            return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        with self._recording(item.nodeid):
            return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item, call):
        report = yield
        record = self._open[-1]
        record["has_passed"] = record.get("has_passed", True) and report.passed
        if call.when != "teardown":
            used = item._request._fixture_defs.values()  # also those of `getfixturevalue`
            record["fixtures"] = [self._fixtures[each] for each in self._fixtures.keys() & used]
        return report


def pytest_configure(config):
    worker = os.environ.get("PYTEST_XDIST_WORKER", "main")
    file = (Path(os.environ[probes.FOLDER]) / f"{worker}.jsonl").open("w")
    config.add_cleanup(file.close)
    config.pluginmanager.register(Recorder(file))
