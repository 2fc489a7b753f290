"""`make test`: run one tier of the tests in parallel workers. Further arguments go to pytest."""

import argparse
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tiers import soak
from tiers.compiling import compile_once
from tiers.rules import Tier

ROOT = Path(__file__).parents[2]
PYTEST = (sys.executable, "-m", "pytest")
CORES = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
MAX_WORKERS = 9
"""Each worker collects the whole tier and runs clusters of its own, so more would only fill the memory."""


def memory_folder():
    """Return a tmpfs with enough space, unless the user chose a TMPDIR.

    The tests fsync thousands of commits. They kill only processes, never the machine, so tmpfs gives the same results.
    """
    folder = "/dev/shm"
    if os.environ.get("TMPDIR") or not os.access(folder, os.W_OK):
        return None
    fits = shutil.disk_usage(folder).free > 4 << 30 and not os.statvfs(folder).f_flag & os.ST_NOEXEC
    return folder if fits else None


def run_to_end(command, env):
    """Run pytest and outlive it, so that the temporary files are removed also after an interruption."""
    with subprocess.Popen(command, env=env) as process:
        for number in (signal.SIGINT, signal.SIGHUP):  # the terminal sends them to pytest too
            signal.signal(number, signal.SIG_IGN)
        signal.signal(signal.SIGTERM, lambda *_: process.send_signal(signal.SIGINT))
        return process.wait()


def main():
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("tier")
    given, words = parser.parse_known_args()
    if given.tier not in Tier.__members__:
        parser.exit(2, f"there is no TIER={given.tier}; choose one of {', '.join(Tier.__members__)}\n")
    tier = Tier[given.tier]
    # Tests of real processes wait for half of their time, and the quick tier has few of them.
    workers = min(CORES + 1 if tier is Tier.quick else 2 * CORES + 1, MAX_WORKERS)
    # After replacing a crashed worker, xdist can wait for ever, so a crash ends the run.
    options = [
        f"--tier={tier.name}",
        f"-n{workers}",
        "--dist=loadfile",
        "--no-loadscope-reorder",
        "--max-worker-restart=0",
    ]
    env = dict(os.environ)
    env.pop("PYTHONPATH", None)  # it would shadow the installed wheel in the processes that tests start
    if tier <= Tier.ci:
        env.setdefault("ASSENT_STORIES", "few")
    if tier is Tier.all:  # its largest test computes for minutes, with a fraction of a core
        options += ["-o", "faulthandler_timeout=1800"]
    if tier is Tier.soak:
        env = soak.settings() | env
        options += ["-o", f"faulthandler_timeout={4 * 3600}"]
        print("to repeat this run, set", *(f"{name}={env[name]}" for name in soak.seeds()), flush=True)
    with TemporaryDirectory(dir=memory_folder(), ignore_cleanup_errors=True) as scratch:
        env["TMPDIR"] = env.get("TMPDIR") or scratch
        if tier is Tier.quick:
            env["XDG_CACHE_HOME"] = scratch  # hides the peers from the tests
        if not any(word.startswith("tests/") for word in words):
            compile_once(tier, min(CORES, MAX_WORKERS))
        return run_to_end([*PYTEST, *options, *words], env)


if __name__ == "__main__":
    sys.exit(main())
