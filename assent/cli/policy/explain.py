"""What tells the owner of one policy: in prose, by its own tests, against the past, in the shadow, and what is left."""

from __future__ import annotations

import os
import textwrap
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click

from assent._device.profile_files import as_request, profile_of, read_profile_files
from assent.cli.asking import ask, ask_node, hex_prefix, proven, runs, understood
from assent.cli.call import Call, common, passphrase_options
from cluster.admin.replies import PolicyShown
from cluster.admin.reports import (
    DraftShown,
    Simulated,
    VerdictShown,
    WalletBudgets,
)
from cluster.errors import ConfigError, StateError, UsageError, one_line
from cluster.judge.profiles import Texts, texts_of
from cluster.process.party import opened, policies_in_force
from cluster.storage.archive import Archive
from cluster.storage.datadir import DataDir
from policy.explaining.prose import Sentence, explain_profile
from policy.profile.profile import Profile
from policy.trying.golden import CaseResult, reasons_for, run_cases

__all__ = [
    "OWNER_TOOLS",
    "base_option",
    "explain_request",
    "policies_of",
    "policy_for",
    "show_budgets",
    "texts_in_force",
]

Found = dict[str, object]
WIDTH = 100
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
base_option = click.option(
    "--base",
    type=click.Path(path_type=Path),
    help="The profile that FILE extends (default: NAME.yaml beside it).",
)
_wallet = click.option("--wallet", default="", help="For this wallet.")


# In prose.


@click.command("explain", short_help="A profile in plain English.")
@common
@base_option
@_wallet
@click.argument("file", type=click.Path(path_type=Path), required=False)
def explain_policy(call: Call, *, file: Path | None, base: Path | None, wallet: str) -> None:
    """Say in plain English what the profile in FILE does, or the one in force here without FILE."""
    if file is not None:
        profile = profile_of(read_profile_files(file, base, None), str(file))
    else:
        profile = profile_of(_in_force(call.locate(), wallet))
    sentences = explain_profile(profile)
    facts = [{"part": one.part, "line": one.line, "text": one.text} for one in sentences]
    call.output.give(
        {"name": profile.name, "digest": profile.digest.hex(), "sentences": facts},
        "\n".join(_prose(sentences)),
    )


def _prose(sentences: tuple[Sentence, ...]) -> list[str]:
    """Each part under its heading, each sentence with its line; a default has none."""
    rows: list[str] = []
    part = ""
    for one in sentences:
        if one.part != part:
            rows += ["", one.part] if rows else [one.part]
            part = one.part
        head = f"{one.line or '':>5}  "
        rows.append(textwrap.fill(one.text, WIDTH, initial_indent=head, subsequent_indent=" " * 10))
    return rows


def policies_of(datadir: DataDir) -> list[PolicyShown]:
    """The profiles in force at a running node."""
    return ask(datadir, {"do": "policy"}, dict[str, list[PolicyShown]])["policies"]


def policy_for(wallet: str, found: list[PolicyShown]) -> list[PolicyShown]:
    """The profile for a wallet, its own or the one for all, if there is one."""
    return [one for one in found if wallet and one.wallet == wallet] or [
        one for one in found if one.wallet is None
    ]


def texts_in_force(datadir: DataDir, wallet: str) -> list[Texts]:
    """The profile for a wallet at a running node, if there is one, with the lists in files that it names."""
    found = policy_for(wallet, policies_of(datadir))
    if not any("file:" in one.text + (one.base or "") for one in found):
        return [Texts(one.text, one.base or "") for one in found]
    from cluster.admin.policies import lists_in

    lists = lists_in(ask_node(datadir, {"do": "policy-payees"}))
    return [Texts(one.text, one.base or "", lists) for one in found]


def _in_force(datadir: DataDir, wallet: str) -> Texts:
    """The profile in force at a node, running or not."""
    try:
        found = texts_in_force(datadir, wallet)
    except StateError:
        texts = _in_force_at_rest(datadir)
        found = [texts[one] for one in (wallet or None, None) if one in texts]
    if not found:
        raise StateError("no policy is in force here, so everything is refused: `assent policy set FILE`")
    return found[0]


def _in_force_at_rest(datadir: DataDir) -> dict[object, Texts]:
    from cluster.records.log import NO_WALLET

    with opened(datadir, "node") as party:
        kept = policies_in_force(party)
        return {
            None if wallet_id == NO_WALLET else wallet_id.hex(): texts_of(one)
            for wallet_id, one in kept.items()
        }


@click.command("explain")
@common
@click.argument("request", metavar="ID")
def explain_request(call: Call, *, request: str) -> None:
    """Say why this node thinks so of the request ID, rule by rule, and what would change it."""
    wanted = hex_prefix(request, "assent pending")
    found = ask(call.locate(), {"do": "explain", "prefix": wanted}, dict[str, list[VerdictShown]])["found"]
    if not found:
        raise UsageError(f"no request of id {wanted} is known to this node")
    if len(found) > 1:
        raise UsageError(f"several ids start with {wanted}: give more of it")
    about = found[0]
    rows = [f"request {about.id} of wallet {about.wallet}, {about.state}"]
    rows += [f"  {one_line(line)}" for line in about.pays]
    rows += [one_line(line) for line in about.lines]
    call.output.give(about, "\n".join(rows))


# Its own tests.


@click.command("test", short_help="Judge the golden cases in a file.")
@common
@base_option
@click.argument("files", nargs=-1, required=True, type=click.Path(path_type=Path))
def test_policy(call: Call, *, files: tuple[Path, ...], base: Path | None) -> None:
    """Judge the golden cases under `tests:` of each FILE; exit code 3 when one of them fails."""
    facts: list[Found] = []
    rows: list[str] = []
    failed = total = 0
    for file in files:
        profile = profile_of(read_profile_files(file, base, None), str(file))
        results = run_cases(profile)
        facts.append({"file": str(file), "cases": [_case_facts(result) for result in results]})
        rows += [_case_row(file, result) for result in results]
        if not results:
            rows.append(f"{one_line(str(file))}: no tests")
        total += len(results)
        failed += sum(not result.passes for result in results)
    rows.append(f"{total - failed} of {total} cases pass")
    call.output.give({"files": facts, "passed": total - failed, "failed": failed}, "\n".join(rows))
    if failed:
        raise ConfigError(f"{failed} of {total} cases fail")


def _case_facts(result: CaseResult) -> Found:
    return {
        "name": result.case.name,
        "line": result.case.line,
        "passes": result.passes,
        "expected": result.case.expect.name.lower(),
        "outcome": result.outcome.name.lower(),
        "codes": list(result.codes),
        "missing": list(result.missing),
    }


def _case_row(file: Path, result: CaseResult) -> str:
    case, outcome = result.case, result.outcome.name.lower()
    head = f"{'ok  ' if result.passes else 'FAIL'} {one_line(str(file))}:{case.line}: {case.name}: {outcome}"
    if result.passes:
        return head
    expected = " with ".join([case.expect.name.lower(), *result.missing])
    said = "; ".join(one_line(reason.text) for reason in reasons_for(result)) or ", ".join(result.codes)
    return f"{head}, expected {expected}\n       {said}"


# Against the past.


@click.command("simulate", short_help="Replay the past against a draft.")
@common
@passphrase_options
@base_option
@_wallet
@click.option(
    "--history",
    type=click.Path(path_type=Path),
    help="Past payments in a JSON file (docs/howto/try-a-policy.md), instead of a node's records.",
)
@click.argument("file", type=click.Path(path_type=Path))
def simulate_policy(call: Call, *, file: Path, base: Path | None, wallet: str, history: Path | None) -> None:
    """Say what the draft in FILE would have said of every past request, and where that differs.

    A running node looks at its newest 500 requests, one at rest at all (its passphrase opens the wallet).
    """
    if history is not None:
        facts = _from_file(history, profile_of(read_profile_files(file, base, None), str(file)))
    else:
        datadir = call.locate()
        texts = read_profile_files(file, base, datadir.network)
        request = as_request("simulate", texts, wallet)
        facts = (
            ask(datadir, request, Simulated, 300.0)
            if runs(datadir)
            else _at_rest(call, datadir, texts, wallet)
        )
    call.output.give(facts, "\n".join(_report(facts)))


def _from_file(file: Path, draft: Profile) -> Simulated:
    from assent.cli.policy.history import read_history
    from cluster.admin.policy_tools import report_facts
    from policy.trying.simulate import simulate

    return report_facts(simulate(draft, read_history(file, draft)))


def _at_rest(call: Call, datadir: DataDir, draft: Texts, wallet: str) -> Simulated:
    """The whole history of a node that does not run, from its own records."""
    from cluster.admin.policy_tools import simulated
    from cluster.node.node import Node
    from cluster.node.vault import Vault
    from cluster.process.serving_node import policy_judge

    with opened(datadir, "node") as party, closing(Archive(party.store)) as archive:
        keys = party.keys(call.unlock(datadir))
        roster = party.need_roster()
        judge = policy_judge(roster, party.part.identity, archive)
        try:
            node = Node(
                roster=roster,
                roster_digest=party.roster_digest,
                identity=keys.identity(),
                boot_id=os.urandom(16),
                vault=Vault(keys.secrets, keys.sealing_key()),
                judge=judge,
                records=archive,
            )
        except ValueError as error:
            raise StateError(f"{datadir.database}: a record makes no sense ({error})") from None
        return simulated(node, judge, draft, wallet, lambda: party.records)


def _report(facts: Simulated) -> list[str]:
    said, would = facts.said, facts.would
    rows = [f"{facts.requests} requests       said   would"]
    rows += [f"  {outcome:<12}{said[outcome]:>9}{would[outcome]:>8}" for outcome in said]
    surprises = facts.surprises
    rows.append(f"{len(surprises)} would be otherwise{':' if surprises else ''}")
    for one in surprises:
        signed = ", and it was signed" if one.signed else ""
        rows.append(
            f"  would {one.would} where it said {one.said}{signed}: {one_line(one.id)[:24]}, "
            f"{_moment(one.at_ms)}"
        )
        paid = one.pays[:-3]  # without what comes back, the fee and the sum
        rows.append(f"    {one_line('; '.join(paid))}")
        rows += [f"    because {one_line(text)}" for text in one.reasons]
    return rows


def _moment(at_ms: int) -> str:
    return (_EPOCH + timedelta(milliseconds=at_ms)).strftime("%Y-%m-%d %H:%M UTC")


# In the shadow.


@click.command("shadow", short_help="Let a draft judge beside the policy in force.")
@common
@passphrase_options
@base_option
@_wallet
@click.option("--off", is_flag=True, help="End it.")
@click.option("--report", is_flag=True, help="Show what the draft would have said.")
@click.argument("file", type=click.Path(path_type=Path), required=False)
def shadow_policy(
    call: Call, *, file: Path | None, base: Path | None, wallet: str, off: bool, report: bool
) -> None:
    """Let the draft in FILE judge every request beside the policy in force, without a say; a restart keeps it."""
    if (file is not None) + off + report != 1:
        raise UsageError("give FILE to begin, --report to look, or --off to end")
    datadir = call.locate()
    if report:
        reply = ask(datadir, {"do": "shadow-report"}, dict[str, list[DraftShown]])
        call.output.give(reply, "\n".join(_shadow_rows(reply["drafts"])))
        return
    texts = Texts("") if file is None else read_profile_files(file, base, datadir.network)
    if off and not ask_node(datadir, {"do": "shadow-report"})["drafts"]:
        raise StateError("no draft is in the shadow here")
    request = as_request("set-shadow", texts, wallet)
    proven(call, datadir, request, Found)
    digest = None if off else profile_of(texts).digest.hex()
    said = "the draft is in the shadow no more" if off else f"in the shadow: {digest}"
    call.output.give({"shadow": not off, "digest": digest}, said)


def _shadow_rows(drafts: list[DraftShown]) -> list[str]:
    rows = []
    for draft in drafts:
        whose = f" for wallet {draft.wallet}" if draft.wallet else ""
        since, count = _moment(draft.since_ms), draft.differences
        rows.append(
            f"draft{whose} in the shadow since {since}: {count} difference{'' if count == 1 else 's'}"
        )
        for one in draft.newest:
            why = one_line(one.note) or ", ".join(one.codes)
            rows.append(
                f"  {_moment(one.at_ms)} {one.id[:16]}: would {one.would}, where {one.said} was said ({why})"
            )
    return rows or ["no draft is in the shadow here; `assent policy shadow FILE` begins"]


# What is left.


def show_budgets(call: Call, datadir: DataDir, wallet: str) -> None:
    """Print how much of each limit over time is used and left, with a bar; the node must run."""
    facts = ask_node(datadir, {"do": "budgets", "wallet": wallet})
    wallets = understood(facts, dict[str, list[WalletBudgets]])["wallets"]
    call.output.give(facts, "\n".join(_budget_rows(wallets)))


def _budget_rows(wallets: list[WalletBudgets]) -> list[str]:
    rows = []
    for wallet in wallets:
        rows.append(f"wallet {wallet.wallet}" + (f" ({wallet.part_of})" if wallet.part_of else ""))
        if wallet.clock_in_doubt:
            rows.append("  the clock is in doubt, so nothing comes back: `assent clock confirm`")
        shown = [one.lines for one in wallet.budgets] + [one.lines for one in wallet.grants]
        for head, stands in shown:
            rows += [f"  {one_line(head)}", f"    {one_line(stands)}"]
        if wallet.digest is None:
            rows.append("  no policy is in force, so everything is refused")
        elif not shown:
            rows.append("  nothing is limited over time")
    return rows


OWNER_TOOLS: tuple[click.Command, ...] = (explain_policy, test_policy, simulate_policy, shadow_policy)
"""The commands that tell the owner of one policy; `assent policy` has them all."""
