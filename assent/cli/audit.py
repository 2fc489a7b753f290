"""`assent audit`: check a cluster's history from files, without a data directory, passphrase or running process."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.audit import audit_files
from assent.cli.output import Output
from cluster.errors import Misbehaviour, StateError, one_line
from cluster.features.audit import Finding, Report

__all__ = ["audit_command"]


@click.command("audit")
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object on stdout.")
@click.option("--debug", is_flag=True, help="Print a traceback after an internal error.")
@click.argument("files", nargs=-1, required=True, type=click.Path(path_type=Path))
@click.pass_obj
def audit_command(output: Output, as_json: bool, debug: bool, files: tuple[Path, ...]) -> None:
    """Check a cluster's history for violations of the protocol's safety rules.

    FILES are databases and message logs. Give the database of every node and coordinator (`records.sqlite3` or
    its directory). Also give the message logs that `assent node run --transcript` and `assent coordinator run
    --transcript` wrote. Stop the processes first, or use copies of the files.

    The exit code is 0 if all rules hold, 8 if a member broke a rule, and 3 if the files are too incomplete to
    tell.
    """
    del debug  # `run` reads it from the arguments
    output.as_json = as_json
    report = audit_files(files, output.report)
    output.give(_facts(report), "\n".join(map(one_line, report.lines)))
    if report.violated:
        rules = ", ".join(result.rule for result in report.results if result.findings)
        raise Misbehaviour(
            f"the audit found violations of {rules}; the report names the member and record of each",
            code="audit-violated",
        )
    if not report.proven:
        raise StateError(
            "the audit could not prove every rule; the report lists what is missing", code="audit-incomplete"
        )


def _facts(report: Report) -> dict[str, object]:
    return {
        "violated": report.violated,
        "proven": report.proven,
        "rules": [
            {
                "rule": result.rule,
                "outcome": result.outcome,
                "checked": result.checked,
                "findings": [_finding(finding) for finding in result.findings],
                "not_proven": list(result.gaps),
                "notes": list(result.notes),
            }
            for result in report.results
        ],
    }


def _finding(finding: Finding) -> dict[str, object]:
    return {
        "party": finding.party,
        "file": finding.file,
        "record": finding.height,
        "request": finding.request_id.hex() or None,
        "text": finding.text,
    }
