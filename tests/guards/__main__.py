"""`make guards`: switch off each guard in turn, and check that a test fails. Further arguments go to pytest."""

import json
import os
import shutil
import subprocess
import sys
from collections import defaultdict
from itertools import accumulate
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml
from guards import probes
from guards.finding import PLACES
from tiers.__main__ import CORES, PYTEST, ROOT, memory_folder

NEARBY = ("tests/cluster", "tests/policy", "tests/taproot", "tests/lightning", "--ignore-glob=*_with_l*")
TRIALS = ROOT / "build" / "guards"
MAX_TESTS = 200
MAX_COST_S = 30
"""A guard is tried on the cheapest tests in which it was true, up to these limits."""


def tests_of_guards():
    lines = (line for file in TRIALS.glob("*.jsonl") for line in file.read_text().splitlines())
    records = {record["name"]: record for record in map(json.loads, lines)}
    costs = defaultdict(list)
    for test in (record for record in records.values() if record.get("has_passed")):
        works = [test, *(records[name] for name in test["fixtures"] if not name.startswith("::"))]
        for guard in set().union(*(work["reached"] for work in works)):
            costs[guard].append((sum(work["cost_s"] for work in works), test["name"]))
    for guard, tests in costs.items():
        spent_s = accumulate((cost_s for cost_s, _ in sorted(tests)[: MAX_TESTS - 1]), initial=0)
        pairs = zip(sorted(tests), spent_s, strict=False)
        yield guard, [name for (_, name), before_s in pairs if before_s < MAX_COST_S]


def try_guards(trials, env):
    """Return the test that fails without each guard, or "" if none does."""
    plans, progress = [TRIALS / f"plan{core}.json" for core in range(min(CORES, len(trials)))], os.dup(1)
    workers = []
    for at, plan in enumerate(plans):
        plan.write_text(json.dumps(trials[at :: len(plans)]))
        files = {name.partition("::")[0] for _, names in trials[at :: len(plans)] for name in names}
        own = {"ASSENT_GUARDS_PLAN": str(plan), "ASSENT_GUARDS_PROGRESS": str(progress)}
        command = [*PYTEST, "-p", "guards.trying", "-o", "faulthandler_timeout=0", *sorted(files)]
        with plan.with_suffix(".log").open("w") as log:
            own |= env | {"PYTEST_XDIST_WORKER": plan.stem}
            workers.append(subprocess.Popen(command, env=own, stdout=log, stderr=log, pass_fds=[progress]))
    if sum(abs(worker.wait()) for worker in workers):
        sys.exit(f"pytest could not run the trials; see the logs in {TRIALS}")
    rows = (
        row.partition(" ") for plan in plans for row in plan.with_suffix(".done").read_text().splitlines()
    )
    return {int(guard): test for guard, _, test in rows}


def main(only, *words):
    shutil.rmtree(TRIALS, ignore_errors=True)
    sys.pycache_prefix = str(TRIALS / "pycache")
    guards = probes.compile_guarded(ROOT, PLACES)
    env = os.environ | {probes.FOLDER: str(TRIALS), "PYTHONPYCACHEPREFIX": sys.pycache_prefix}
    words = words if any(word.startswith("tests/") for word in words) else (*NEARBY, *words)
    if subprocess.call([sys.executable, "-m", "tiers", "all", "-p", "guards.recorder", *words], env=env):
        sys.exit("the tests must pass with every guard on")
    names = {guard: name for guard, name in enumerate(guards) if name.startswith(tuple(only.split(",")))}
    if not names:
        sys.exit(f"there is no guard under {only}")
    trials = sorted(trial for trial in tests_of_guards() if trial[0] in names)
    print(f"switching off {len(trials)} guards; S marks one that fails no test", flush=True)
    with TemporaryDirectory(dir=memory_folder(), ignore_cleanup_errors=True) as scratch:
        failures = try_guards(trials, env | {"TMPDIR": scratch, "PYTHONPATH": ""})
    listed = yaml.safe_load(Path(__file__).with_name("untested.yaml").read_text()) or {}
    untested = {guard: name for guard, name in names.items() if not failures.get(guard)}
    print()
    for guard, name in untested.items():
        state = "no test fails without it" if guard in failures else "it is true in no test"
        print(f"{name}\n    {listed.get(name, f'NOT LISTED: {state}')}")
    print(f"{len(names) - len(untested)} of {len(names)} guards fail a test when switched off")
    return not listed.keys() >= set(untested.values()) or (not only and len(untested) > len(names) / 10)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
