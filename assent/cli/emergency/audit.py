"""`assent audit`: check a cluster's history from files, without a data directory, passphrase or running process."""

from __future__ import annotations

import shlex
from pathlib import Path

import click

from assent._device.auditing.audit import audit_files
from assent.cli.common.output import Output
from cluster.errors import Misbehaviour, StateError, one_line
from cluster.features.audit import Finding, Report
from cluster.features.audit.report import IN_DATABASES, IN_TRANSCRIPTS

__all__ = ["audit_command"]


@click.command("audit")
@click.option(
    "--databases-only",
    is_flag=True,
    help="Check what databases can prove, and list what only message logs could add.",
)
@click.option(
    "--without",
    "absent",
    multiple=True,
    metavar="NAME",
    help="Accept that this machine's database is missing, such as a phone's. Its part stays not proven. "
    "Fewer nodes than can sign may be missing.",
)
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object on stdout.")
@click.option("--debug", is_flag=True, help="Print a traceback after an internal error.")
@click.argument("files", nargs=-1, required=True, type=click.Path(path_type=Path))
@click.pass_obj
def audit_command(
    output: Output,
    databases_only: bool,
    absent: tuple[str, ...],
    as_json: bool,
    debug: bool,
    files: tuple[Path, ...],
) -> None:
    """Check a cluster's history for violations of the protocol's safety rules.

    FILES are databases and message logs. Give the database of every node and coordinator (`records.sqlite3` or
    its data directory, which includes a coordinator on the same device). For a recovered machine, give its old
    database too. Also give the message logs that `assent node run --transcript` and
    `assent coordinator run --transcript` wrote, or use `--databases-only`. Stop the processes first, or use copies
    of the files.

    The exit code is 0 if all rules hold, 8 if a member broke a rule, and 3 if the files are too incomplete to
    tell.
    """
    del debug  # `run` reads it from the arguments
    output.as_json = as_json
    report = audit_files(files, output.report, databases_only=databases_only)
    for name in absent:
        if name not in report.missing:
            missing = ", ".join(report.missing) or "none"
            raise click.UsageError(
                one_line(f"--without {name}: name a machine whose database is missing ({missing})")
            )
    output.give(_facts(report, absent), "\n".join(map(one_line, report.lines)))
    if report.violated:
        rules = ", ".join(result.rule for result in report.results if result.findings)
        raise Misbehaviour(
            f"the audit found violations of {rules}; the report names the member and record of each",
            code="audit-violated",
        )
    if report.gaps_beyond(absent):
        raise StateError(_incomplete(report, absent), code="audit-incomplete")


def _incomplete(report: Report, absent: tuple[str, ...]) -> str:
    text = "the audit could not prove every rule; the report lists what is missing"
    if not report.databases_only and any(result.need_transcripts for result in report.results):
        text += "; without transcripts, use --databases-only"
    if report.missing_quorum:
        names = ", ".join(report.missing_quorum)
        text += one_line(f"; {names} can sign on their own, so --without cannot accept that all are missing")
    elif unnamed := [name for name in report.missing if name not in absent]:
        text += one_line(f"; add the data directory of {', '.join(unnamed)}")
        if not report.gaps_beyond(report.missing):
            text += f", or accept that it is not at hand with --without {shlex.quote(unnamed[0])}"
    return text


def _facts(report: Report, absent: tuple[str, ...]) -> dict[str, object]:
    return {
        "violated": report.violated,
        "proven": report.proven,
        "databases_only": report.databases_only,
        "without": list(absent),
        "rules": [
            {
                "rule": result.rule,
                "outcome": result.outcome,
                "checked": result.checked,
                "findings": [_finding(finding) for finding in result.findings],
                "not_proven": list(result.gaps),
                "notes": list(result.notes),
                "checked_in_databases": IN_DATABASES[result.rule],
                "only_transcripts_add": IN_TRANSCRIPTS.get(result.rule),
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
