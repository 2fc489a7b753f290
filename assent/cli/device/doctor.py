"""`assent doctor`: list this device's problems, each with its fix."""

from __future__ import annotations

import click

from assent._device.checks.doctor import find_problems, lacks_wallet
from assent._device.directory.locating import find_lone_oracle
from assent.cli.common.call import Call, common
from assent.events import Level

__all__ = ["doctor"]

PROBLEMS_FOUND = 3
"""The exit code of `assent doctor` when it finds a problem. Configuration errors use the same code."""

_NO_WALLET = (
    "reminder: this device has no wallet yet\n"
    "  check with `assent status` that it reaches a coordinator, then run `assent wallet take`"
)


@click.command()
@common
def doctor(call: Call) -> None:
    """Check this device for problems, and say how to fix each one.

    On a node, this checks the alarms, the guard file, connections, clock, policy, oracles and backups,
    whether there is a rescue address, and whether the loss of one device or person would lock a wallet. On a node or
    a client, it checks the chain backend and the wallet service. On mainnet it lists the open steps of a new
    wallet's checklist. The exit code is 3 if there is a problem. A reminder, such as that of a missing rescue
    address, does not change it. A standalone oracle must run and sign. With a channel wallet, it checks the
    deadlines, members, exit coins and books. It warns from 30 days before a recovery leaf opens for a coin.

    \b
    Examples:
      assent doctor
    """
    if (oracle := find_lone_oracle(call.datadir, call.network)) is not None:
        from assent._device.oracles.oracle import standalone_problems

        findings, needs_wallet = standalone_problems(oracle), False
    else:
        datadir = call.locate()
        findings, needs_wallet = find_problems(datadir, call.output.report), lacks_wallet(datadir)
    problems = [finding for finding in findings if not finding.is_reminder]
    reminders = [finding for finding in findings if finding.is_reminder]
    rows = [f"{call.output.styled(problem.text, Level.WARNING)}\n  {problem.do}" for problem in problems]
    rows += [f"reminder: {reminder.text}\n  {reminder.do}" for reminder in reminders]
    rows += [_NO_WALLET] if needs_wallet else []
    call.output.give({"found": problems, "reminders": reminders}, "\n".join(rows) or "all is well here")
    if problems:
        raise click.exceptions.Exit(PROBLEMS_FOUND)
