"""`assent policy explain`, `test`, `simulate` and `shadow`, which examine a single profile."""

from __future__ import annotations

import textwrap
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click

from assent._device.policies.policies import active_texts, simulate
from assent._device.policies.profile_files import profile_of, read_profile_files
from assent._device.policies.wallet_ids import with_ids_at
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import owner_signer
from assent.cli.policy.options import base_option, policy_wallet_option
from assent.node import Node
from cluster.admin.control.reports import DraftShown, Simulated, WalletBudgets
from cluster.errors import ConfigError, StateError, UsageError, one_line
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.signer.judge.profiles import Texts
from policy.explaining.advice import general_advice
from policy.explaining.channel_rules import RULES, Rule
from policy.explaining.prose import Sentence, explain_profile
from policy.judging.registry import TAGS
from policy.profile.profile import Profile
from policy.trying.golden import CaseResult, advice_for, reasons_for, run_cases

__all__ = ["OWNER_TOOLS", "show_budgets"]

Facts = dict[str, object]
WIDTH = 100
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


@click.command("explain", short_help="Describe a profile in plain English.")
@common
@base_option
@policy_wallet_option
@click.argument("file", type=click.Path(path_type=Path), required=False)
def explain_policy(call: Call, *, file: Path | None, base: Path | None, wallet: str) -> None:
    """Describe the profile in FILE in plain English, or the active policy if FILE is omitted.

    FILE can also be the tag of a refusal, such as policy-channel-dealer, to describe that rule.
    """
    if (
        file is not None
        and str(file).startswith("policy-")
        and not exists(file)
        and _explain_tag(call, str(file))
    ):
        return
    if file is not None:
        profile = profile_of(read_profile_files(file, base, None, call.output.report), str(file))
    else:
        profile = profile_of(active_texts(call.locate(), wallet))
    sentences = explain_profile(profile)
    facts = [{"part": sentence.part, "line": sentence.line, "text": sentence.text} for sentence in sentences]
    call.output.give(
        {"name": profile.name, "digest": profile.digest.hex(), "sentences": facts},
        "\n".join(_prose(sentences, call.output.amounts)),
    )


def _explain_tag(call: Call, tag: str) -> bool:
    """Print the rule with this tag, and return False if there is none."""
    rules = {known.name: Rule(known.checks, general_advice(known.name)) for known in TAGS} | RULES
    if tag not in rules:
        return False
    demands, advice = rules[tag]
    rows = [f"{tag}: {demands}", *([f"If it refuses: {advice}."] if advice else [])]
    text = "\n".join(
        textwrap.fill(row, WIDTH, subsequent_indent="  ", break_on_hyphens=False) for row in rows
    )
    call.output.give({"tag": tag, "rule": demands, "advice": advice or None}, text)
    return True


def _prose(sentences: tuple[Sentence, ...], amounts: Callable[[str], str]) -> list[str]:
    """Lay out a policy's plain-English explanation as wrapped lines under headings.

    The margin shows which line of the policy file each sentence explains. It is blank for default settings.
    """
    rows: list[str] = []
    part = ""
    for sentence in sentences:
        if sentence.part != part:
            rows += ["", sentence.part] if rows else [sentence.part]
            part = sentence.part
        margin = f"{sentence.line or '':>5}  "
        rows.append(
            textwrap.fill(amounts(sentence.text), WIDTH, initial_indent=margin, subsequent_indent=" " * 10)
        )
    return rows


@click.command("test", short_help="Run the test cases in a profile.")
@common
@base_option
@click.argument("files", nargs=-1, required=True, type=click.Path(path_type=Path))
def test_policy(call: Call, *, files: tuple[Path, ...], base: Path | None) -> None:
    """Run the test cases that policy files list in their `tests:` section.

    The exit code is 3 if any case fails.
    """
    facts: list[Facts] = []
    rows: list[str] = []
    failed = total = 0
    for file in files:
        profile = profile_of(read_profile_files(file, base, None, call.output.report), str(file))
        results = run_cases(profile)
        facts.append({"file": str(file), "cases": [_case_facts(result) for result in results]})
        rows += [_case_row(file, result, advice_for(profile, result)) for result in results]
        if not results:
            rows.append(f"{one_line(str(file))}: no tests")
        total += len(results)
        failed += sum(not result.passes for result in results)
    rows.append(f"{total - failed} of {total} cases pass")
    call.output.give({"files": facts, "passed": total - failed, "failed": failed}, "\n".join(rows))
    if failed:
        raise ConfigError(
            f"{failed} of {total} cases fail; fix the profile or its `tests`", code="policy-tests-failed"
        )


def _case_facts(result: CaseResult) -> Facts:
    return {
        "name": result.case.name,
        "line": result.case.line,
        "passes": result.passes,
        "expected": result.case.expect.name.lower(),
        "outcome": result.outcome.name.lower(),
        "codes": list(result.codes),
        "missing": list(result.missing),
    }


def _case_row(file: Path, result: CaseResult, advice: str) -> str:
    case, outcome = result.case, result.outcome.name.lower()
    head = f"{'ok  ' if result.passes else 'FAIL'} {one_line(str(file))}:{case.line}: {case.name}: {outcome}"
    if result.passes:
        return head
    expected = " with ".join([case.expect.name.lower(), *result.missing])
    reasons = "; ".join(one_line(reason.text) for reason in reasons_for(result)) or ", ".join(result.codes)
    return f"{head}, expected {expected}\n       {reasons}" + (advice and f"\n       {advice}")


@click.command("simulate", short_help="Replay past requests against a draft profile.")
@common
@passphrase_options
@base_option
@click.option("--wallet", default="", help="Name of the wallet, if there are several.")
@click.option(
    "--history",
    type=click.Path(path_type=Path),
    help="Replay the payments in this JSON file instead of the node's own history.",
)
@click.argument("file", type=click.Path(path_type=Path))
def simulate_policy(call: Call, *, file: Path, base: Path | None, wallet: str, history: Path | None) -> None:
    """Show which past requests would get a different verdict under the draft policy in FILE.

    If the node is running, its last 500 requests are replayed. If it is stopped, all requests are replayed, and
    you need the passphrase.

    A file for --history has amounts in sat and Unix times in milliseconds. Each event needs `at_ms`, `pay` and
    `said`, and `to` is an address, `own` or `script:HEX`:

    \b
      {"wallet": {"nodes": 3, "threshold": 2,
                  "roles": ["home", "phone", "offline"]},
       "events": [{"at_ms": 1795512600000, "id": "rent", "client": "laptop",
                   "pay": [{"to": "own", "sats": 900000}], "inputs": 2,
                   "fee_sats": 500, "said": "approve", "signed": true}]}
    """
    if history is not None:
        facts = _simulate_history_file(
            history, profile_of(read_profile_files(file, base, None, call.output.report), str(file))
        )
    else:
        datadir = call.locate()
        facts = simulate(
            datadir, read_profile_files(file, base, datadir.network, call.output.report), wallet, call.unlock
        )
    call.output.give(facts, call.output.amounts("\n".join(_simulation_rows(facts))))


def _simulate_history_file(file: Path, draft: Profile) -> Simulated:
    from assent.cli.policy.history import read_history
    from cluster.admin.policy.policy_tools import report_facts
    from policy.trying.simulate import simulate as replay

    return report_facts(replay(draft, read_history(file, draft)))


def _simulation_rows(result: Simulated) -> list[str]:
    actual, simulated = result.said, result.would
    rows = [f"{result.requests} requests       said   would"]
    rows += [f"  {outcome:<12}{actual[outcome]:>9}{simulated[outcome]:>8}" for outcome in actual]
    surprises = result.surprises
    rows.append(f"{len(surprises)} would be otherwise{':' if surprises else ''}")
    for surprise in surprises:
        signed = ", and it was signed" if surprise.signed else ""
        rows.append(
            f"  would {surprise.would} where it said {surprise.said}{signed}: {one_line(surprise.id)[:24]}, "
            f"{_utc_time(surprise.at_ms)}"
        )
        paid = surprise.pays[:-3]  # the last three lines are the change, the fee and the total
        rows.append(f"    {one_line('; '.join(paid))}")
        rows += [f"    because {one_line(text)}" for text in surprise.reasons]
    return rows


def _utc_time(at_ms: int) -> str:
    return (_EPOCH + timedelta(milliseconds=at_ms)).strftime("%Y-%m-%d %H:%M UTC")


@click.command("shadow", short_help="Evaluate a draft profile on live requests, without enforcing it.")
@common
@passphrase_options
@base_option
@policy_wallet_option
@click.option("--off", is_flag=True, help="Stop evaluating the draft profile.")
@click.option(
    "--report", is_flag=True, help="List the requests on which the draft and the active policy disagreed."
)
@click.argument("file", type=click.Path(path_type=Path), required=False)
def shadow_policy(
    call: Call, *, file: Path | None, base: Path | None, wallet: str, off: bool, report: bool
) -> None:
    """Try the draft policy in FILE on new requests, without enforcing it.

    The active policy still decides every request. The node records where the draft would have decided
    differently; see --report. This continues across restarts, until you run the command with --off.
    """
    if (file is not None) + off + report != 1:
        raise UsageError("give exactly one of FILE (to start), --report or --off", code="conflicting-options")
    node = Node(call.locate())
    if report:
        drafts = node.shadow_report()
        call.output.give({"drafts": drafts}, call.output.amounts("\n".join(_shadow_rows(drafts))))
        return
    texts = (
        Texts("")
        if file is None
        else with_ids_at(node, read_profile_files(file, base, node.datadir.network, call.output.report))
    )
    if off and not node.shadow_report():
        raise StateError(
            "no draft profile is being evaluated (shadow mode), so --off has nothing to stop",
            code="no-shadow-draft",
        )
    node.set_shadow(texts, owner_signer(call, node), wallet=wallet)
    digest = None if off else profile_of(texts).digest.hex()
    text = "the draft is in the shadow no more" if off else f"in the shadow: {digest}"
    call.output.give({"shadow": not off, "digest": digest}, text)


def _shadow_rows(drafts: list[DraftShown]) -> list[str]:
    rows = []
    for draft in drafts:
        scope = f" for wallet {draft.wallet}" if draft.wallet else ""
        since, count = _utc_time(draft.since_ms), draft.differences
        rows.append(
            f"draft{scope} in the shadow since {since}: {count} difference{'' if count == 1 else 's'}"
        )
        for dissent in draft.newest:
            why = one_line(dissent.note) or ", ".join(dissent.codes)
            rows.append(
                f"  {_utc_time(dissent.at_ms)} {dissent.id[:16]}: "
                f"would {dissent.would}, where {dissent.said} was said ({why})"
            )
    return rows or ["no draft is in the shadow here; `assent policy shadow FILE` begins"]


def show_budgets(call: Call, datadir: DataDir, wallet: str) -> None:
    """Print a bar for each budget of a running node, with the amounts used and left."""
    wallets = Node(datadir).budgets(wallet)
    call.output.give({"wallets": wallets}, call.output.amounts("\n".join(_budget_rows(wallets))))


def _budget_rows(wallets: list[WalletBudgets]) -> list[str]:
    rows = []
    for wallet in wallets:
        rows.append(f"wallet {wallet.wallet}" + (f" ({wallet.part_of})" if wallet.part_of else ""))
        if wallet.clock_in_doubt:
            rows.append("  the clock is in doubt, so nothing comes back: `assent clock confirm`")
        shown = [item.lines for item in wallet.budgets] + [item.lines for item in wallet.grants]
        for title, usage in shown:
            rows += [f"  {one_line(title)}", f"    {one_line(usage)}"]
        if wallet.digest is None:
            rows.append("  no policy is in force, so everything is refused")
        elif not shown:
            rows.append("  nothing is limited over time")
    return rows


OWNER_TOOLS: tuple[click.Command, ...] = (explain_policy, test_policy, simulate_policy, shadow_policy)
"""The subcommands of `assent policy` that this module defines."""
