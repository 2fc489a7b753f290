"""`assent node log`: list a node's own records."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import click
from msgspec import to_builtins

from assent._device.node_log.selection import Selection
from assent.cli.common.call import Call, common
from assent.cli.common.output import Output
from assent.cli.node_log.days import day_of
from cluster.errors import UsageError, one_line

if TYPE_CHECKING:
    from assent._device.node_log.listing import Listing

__all__ = ["node_log"]

_MIN_DIGITS = 8


@click.command("log", short_help="List this node's payments, approvers, policies and members by date.")
@common
@click.option(
    "--since",
    "--from",
    "since",
    metavar="DATE",
    help="Start with this day, in UTC: YYYY-MM-DD, today, yesterday, or a weekday such as tuesday.",
)
@click.option("--until", "--to", "until", metavar="DATE", help="End with this day.")
@click.option("--day", metavar="DATE", help="List only this day.")
@click.option("--wallet", default="", metavar="NAME", help="Leave out what concerns only other wallets.")
@click.option("--csv", "as_csv", is_flag=True, help="Write CSV, with a row for each payee.")
@click.option(
    "--policy", metavar="ID", help="Print the whole text of the past policy with this version or digest."
)
def node_log(
    call: Call,
    *,
    since: str | None,
    until: str | None,
    day: str | None,
    wallet: str,
    as_csv: bool,
    policy: str | None,
) -> None:
    """List this node's own records by date: payments, proofs, and changes of policies, payees and members.

    A payment has its payees, those whose approvals counted, and the policy then in force. "Signed" does not mean
    that it was broadcast or mined. The node may be running or stopped, and --datadir may name a folder with just
    records.sqlite3* and public.json. The command needs no passphrase and changes nothing. It exits with code 3 if the
    log was altered or is damaged.

    \b
    Examples:
      assent node log --day tuesday
      assent node log --since 2026-01-01 --until 2026-03-31 --csv > first-quarter.csv
      assent node log --policy 2
    """
    from assent._device.node_log.collected import collected_log
    from assent._device.node_log.listing import read_log

    if as_csv and call.output.as_json:
        raise UsageError("give --json or --csv, not both")
    if policy is not None and (as_csv or (since, until, day) != (None, None, None)):
        raise UsageError("--policy prints one policy, so it takes no --csv and no dates")
    selection = Selection(*_period(since, until, day), wallet, policy=_policy_id(policy))
    datadir = collected_log(call.datadir, call.network) or call.locate(may_be_pending=True)
    with read_log(datadir, selection, call.output.report) as listing:
        if policy is not None:
            _show_policy(call.output, listing, policy)
        else:
            _show_entries(call.output, listing, selection, as_csv=as_csv)
    if listing.fault is not None:
        raise listing.fault


def _period(since: str | None, until: str | None, day: str | None) -> tuple[int | None, int | None]:
    from assent._client.books.export import period_of

    if day is not None and (since is not None or until is not None):
        raise UsageError("give --day, or --since and --until, not both", code="invalid-period")
    today = datetime.now(UTC).date()
    only = day_of(day, "--day", today)
    period = period_of(only or day_of(since, "--since", today), only or day_of(until, "--until", today))
    return period.from_s, period.until_s


def _policy_id(typed: str | None) -> int | str | None:
    if typed is None:
        return None
    if len(typed) < _MIN_DIGITS and typed.isascii() and typed.isdigit():
        return int(typed)
    if _MIN_DIGITS <= len(typed) <= 64 and set(typed.lower()) <= set("0123456789abcdef"):
        return typed.lower()
    raise UsageError(
        f"--policy takes a version, or at least {_MIN_DIGITS} digits of a digest", code="invalid-id"
    )


def _show_policy(output: Output, listing: Listing, typed: str) -> None:
    from assent._device.node_log.entries import utc_time
    from assent.cli.node_log.text import policy_words

    if (policy := listing.policy) is None:
        raise listing.fault or UsageError(
            f"this node's log has no policy {typed}; `assent node log` lists them, and a wallet's own version "
            "needs --wallet",
            code="unknown-id",
        )
    record, time = policy.record, utc_time(policy.record.at_ms)
    lines = [f"# {policy_words(policy.used)}, in force from {time}", *record.text.splitlines()]
    if record.base:
        lines += ["---", "# the policy that it extends", *record.base.splitlines()]
    files = policy.payee_files()
    for digest, addresses in files.items():
        lines += [f"# the payee file with digest {digest}:", *(f"#   {address}" for address in addresses)]
    texts = {"time": time, "text": record.text, "base": record.base or None, "payee_files": files}
    output.give(to_builtins(policy.used) | texts, "\n".join(map(one_line, lines)))


def _show_entries(output: Output, listing: Listing, selection: Selection, *, as_csv: bool) -> None:
    from assent.cli.node_log.table import csv_lines

    output.given = True
    try:
        if as_csv:
            sys.stdout.buffer.writelines(line.encode() for line in csv_lines(listing.entries))
        else:
            sys.stdout.writelines(
                _json_parts(listing) if output.as_json else _text_parts(output, listing, selection)
            )
        sys.stdout.flush()
    except BrokenPipeError:
        # The reader has seen enough. Redirect stdout, or the flush at exit fails too.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _period_words(selection: Selection) -> str:
    from assent._device.node_log.entries import utc_time

    first = "" if selection.from_s is None else utc_time(selection.from_s * 1000)[:10]
    last = "" if selection.until_s is None else utc_time(selection.until_s * 1000 - 1)[:10]
    if first and first == last:
        return f" of {first} (UTC)"
    ends = (f" since {first}" if first else "") + (f" until {last}" if last else "")
    return ends and f"{ends} (UTC)"


def _text_parts(output: Output, listing: Listing, selection: Selection) -> Iterator[str]:
    from assent.cli.node_log.text import entry_lines

    count = 0
    for entry in listing.entries:
        count += 1
        yield "\n".join(entry_lines(entry, output.amounts)) + "\n\n"
    entries = f"{count:,} {'entry' if count == 1 else 'entries'}{_period_words(selection)}"
    if listing.fault is not None:
        yield f"{entries} from the log of {listing.node}. INCOMPLETE: it could not be read to its end.\n"
        return
    head = listing.head
    yield f"{entries} from the {head.height:,} records of {listing.node}; log head {head.hash.hex()[:16]}\n"
    yield "A signed transaction may never have been broadcast; `assent history` shows what was mined.\n"


def _json_parts(listing: Listing) -> Iterable[str]:
    """Yield one JSON object in parts, with each entry on a line of its own."""
    facts: dict[str, object] = {"node": listing.node, "records": listing.head.height}
    facts["record_head"] = listing.head.hash.hex()
    if (fault := listing.fault) is not None:
        facts["error"] = {
            "kind": "StateError",
            "code": fault.code,
            "text": str(fault),
            "exit_code": fault.exit_code,
        }
    yield json.dumps(facts).removesuffix("}") + ', "entries": ['
    for index, entry in enumerate(listing.entries):
        yield f"{',' if index else ''}\n{json.dumps(to_builtins(entry))}"
    yield "\n]}\n"
