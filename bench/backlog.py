"""Counts the messages that hundreds of waiting approvals cause, here and in release 14."""

import json
import os
import subprocess

from bench.release import ROOT, checked_out
from bench.table import Table

AGAINST = "23eea9fa"


def measured(tree):
    command = [tree / ".venv/bin/python", "-P", ROOT / "bench/backlog_side.py"]
    env = {**os.environ, "PYTHONPATH": str(tree), "PYTHONDONTWRITEBYTECODE": ""}
    return json.loads(subprocess.check_output(command, env=env, cwd=tree))


def tables():
    then, today = measured(checked_out(AGAINST)), measured(ROOT)
    yield Table(
        name="backlog",
        title=f"A 2-of-3 under a backlog, against {AGAINST}",
        columns=("figure", "then", "today", "ratio"),
        rows=tuple(
            (name, old, today[name], today[name] / old if old else None) for name, old in then.items()
        ),
        notes=("After the restart, each node runs for a twentieth of the time.",),
    )
