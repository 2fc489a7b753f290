"""The text shown while devices join a new wallet: the invitation, the proposed wallet, and the result.

A malicious device must not be able to put a fake confirmation code on this screen. So device names are
validated when they are decoded, and every line of another device's policy is escaped and prefixed.
"""

from __future__ import annotations

import textwrap
from collections.abc import Collection, Sequence
from itertools import zip_longest

from assent._device.checks.checklist import ChecklistItem, checklist
from assent._device.joining.finish import PairedWallet
from assent._device.joining.owner import Invite, PlanReview
from assent.cli.common.output import Output, btc_and_sat
from assent.cli.joining.phone_codes import code_block, how_to_use, is_local
from assent.events import Level
from cluster.errors import one_line
from cluster.features.pairing.protocol.admission import steps
from cluster.features.pairing.protocol.approval_table import Approvers, Row, Scope, approval_table
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.features.pairing.protocol.pairing import Compare
from cluster.features.pairing.protocol.summary import policy_words
from cluster.features.pairing.protocol.tiers import tiers_in
from cluster.features.pairing.ready_policies import Ready
from cluster.io.settings.files import profile_of_texts
from cluster.process.settings.gateway_config import host_of
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.destinations_shown import destination_lines
from cluster.protocol.wallets.backup_paper import qr_text
from cluster.signer.judge.profiles import Texts
from policy.explaining.prose import explain_profile
from policy.profile.profile import Profile
from policy.profile.wording import duration, remaining

__all__ = [
    "MARK",
    "code_lines",
    "custom_policy_lines",
    "invite_lines",
    "plan_lines",
    "ready_policy_lines",
    "show_wallet",
    "table_lines",
    "warning_lines",
    "wrap",
]

MARK = "    | "
"""The prefix shown before each line of another device's custom policy, so that it cannot pass for our output."""

WIDTH = 80
_COLUMN_WIDTHS = (32, 18, 24)
_HEADINGS = ("Up to", "To", "Who must approve")
_CODE_WIDTH = 28
_BUDGET_PARTS = "Each device signs without asking until it has used up its own fraction of a spending budget."
_HALF_A_BUDGET = (
    "Here that is half, so while one device always asks or is off, as a spare is, only half of each budget is "
    "paid without approval."
)
_TIERS = (
    "For the limits per day, a device counts all that it has signed. If {signer} is lost, the other two still "
    "pay any amount, after the wait. A rescue needs any two devices, and no wait."
)
_ONLY_HERE = """
Only this machine can reach this address. For a real phone, press Ctrl-C,
start again with --phone, and choose another way or address."""
_SECOND_GATEWAY = """
One step is left for phones. They reach only this device, so its thief could
hold back their freezes and refusals. Connect them to {name} too. There, run:

    assent stop
    assent phone setup
    assent run --background
    assent phone link

On each phone, choose Settings, Devices, "Connect to the second computer"."""
_SHEET = """
Now print the wallet's backup, and keep a copy with EVERY seed phrase. Without
it, they restore nothing. It cannot spend, but it reveals the addresses.
Open this sheet in a browser, or copy its folder to a stick:

    {sheet}

`assent backup show --sheet {wallet}.html` writes it again."""
_RESCUE = (
    "A rescue sends ALL coins to this address, which the first device chose. Compare every character with the "
    "wallet that it belongs to, and type no if it differs:"
)


def invite_lines(invite: Invite) -> list[str]:
    """Return the instructions for joining, with a QR code."""
    if invite.phone_codes:
        return _steps_with_phones(invite)
    invitation = invite.invitation
    others = "each other device" if invite.other_devices > 1 else "the other device"
    lines = [f"\nRun this on {others} within {_validity(invite)}:\n\n    assent join {invitation}\n"]
    return [*lines, qr_text(f"assent:{invitation}"), *(f"{note}\n" for note in _invite_notes(invite))]


def _steps_with_phones(invite: Invite) -> list[str]:
    """Return numbered steps. Only the phones get a QR code, so that nobody scans the wrong one."""
    joining = ["On each other computer that joins, if any, run:", f"\n    assent join {invite.invitation}\n"]
    steps = [
        [
            "Leave this command running. When all devices have joined, it asks for a",
            "     code from another screen.",
        ],
        [*joining, *(f"     {note}" for note in _invite_notes(invite))],
    ]
    links = [GatewayLink.read(code) for code in invite.phone_codes]
    if any(host_of(link.where).endswith(".ts.net") for link in links):
        steps.append(["On the phone, switch Tailscale on, signed in to this machine's account."])
    for code, link in zip(invite.phone_codes, links, strict=True):
        advice = how_to_use(code) + (_ONLY_HERE if is_local(link) else "")
        steps.append([advice.replace("\n", "\n     "), code_block(code)])
    lines = ["\nWhat remains to do:\n"]
    for number, (first, *rest) in enumerate(steps, 1):
        lines += [f"  {number}. {first}", *rest]
    return [*lines, f"The invitation is valid for {_validity(invite)}, while this command runs.\n"]


def _invite_notes(invite: Invite) -> list[str]:
    notes = []
    if invite.air_gapped:
        notes.append(
            f"For {', '.join(invite.air_gapped)}, run this in a second terminal here: assent offline export"
        )
    if invite.has_treasurers:
        notes.append("On each treasurer's device, add --treasurer.")
    if invite.invitation.where.startswith("127.0.0.1:"):
        notes.append("Only this machine can reach that address. For others, use --listen HOST:PORT.")
    return notes


def _validity(invite: Invite) -> str:
    return _length(max(1, invite.valid_ms))


def _length(ms: int) -> str:
    return remaining(ms).removeprefix("about ")


def custom_policy_lines(texts: Texts, *, verbose: bool = False) -> list[str]:
    """Return another device's policy in words, with every destination; `verbose` adds its text.

    Its names are that device's, so each line is escaped and prefixed, and cannot mimic our output.
    """
    profile, part, lines = profile_of_texts(texts.text, texts.base, texts.payees), "", list[str]()
    for sentence in explain_profile(profile):
        lines += [] if sentence.part == part else [part := sentence.part]
        lines += textwrap.wrap(
            sentence.text,
            WIDTH - len(MARK),
            initial_indent="  ",
            subsequent_indent="    ",
            break_long_words=False,
        )
    lines += _destinations(profile, texts)
    if verbose:
        lines += [
            *texts.text.splitlines(),
            *(["# It extends:", *texts.base.splitlines()] if texts.base else []),
        ]
    return [f"{MARK}{one_line(line)}" for line in lines]


def ready_policy_lines(ready: Ready, shapes: Collection[tuple[int, int]]) -> list[str]:
    """Return a ready policy as the table of the set-up, with every destination. `shapes` has each wallet's t and n."""
    profile, is_halved = ready.profile, tiers_in(ready.profile) is not None and set(shapes) == {(2, 3)}
    lines = table_lines(approval_table({"this device": profile}, 1), parts=2 if is_halved else 1)
    notes = ["The first row that fits applies. These are this device's rules; each other device has its own."]
    notes += [] if is_halved else [_BUDGET_PARTS]
    notes += [f"Changed from the usual: {'; '.join(ready.changed)}."] if ready.changed else []
    notes.append(f"Full policy: `assent pages {ready.kind}.yaml`, with these values.")
    lines += ["", *(line for note in notes for line in wrap(note))]
    return [*lines, *map(one_line, _destinations(profile, Texts(ready.text)))]


def _destinations(profile: Profile, texts: Texts) -> list[str]:
    destinations = ChangedDestinations(None, profile, "", f"{texts.text}\n{texts.base}")
    lines = [f"  {line.removeprefix('added; now ')}" for line in destination_lines(destinations)]
    return ["Destinations", *lines] if destinations else []


def plan_lines(review: PlanReview, *, verbose: bool = False) -> list[str]:
    """Return the summary that an owner reviews before joining a new wallet.

    It shows the devices, who must approve which payments, and how to read each device's full policy.
    """
    plan = review.comparison.plan
    charter, roster = plan.charter, plan.roster
    names = ", ".join(node.name for node in roster.nodes)
    heading = (
        f"Wallet {charter.name} on {charter.network}: {charter.t} of {charter.n} devices must sign ({names})."
    )
    # Without the signer, the two other nodes sign every payment, so a node's half of each budget is all there is.
    table = table_lines(review.table, parts=2 if review.tiers else 1)
    lines = [*wrap(heading), *wrap(review.true_threshold), "", *table, ""]
    for note in _notes(review):
        lines += wrap(note)
    if verbose:
        for node, profile in zip(roster.nodes, plan.profiles, strict=True):
            if node.name in review.built_in:
                lines += [f"  {node.name}:", *(f"    {sentence}" for sentence in policy_words(profile))]
    if review.rescue:
        lines += ["", *wrap(_RESCUE), "", f"    {review.rescue}"]
    return lines


def warning_lines(review: PlanReview) -> list[str]:
    """Return the warnings about a proposed wallet, such as a loss that would lock it."""
    return [line for warning in review.warnings for line in wrap(f"Warning: {warning}")]


def _notes(review: PlanReview) -> list[str]:
    plan, scopes = review.comparison.plan, [row.scope for row in review.table]
    notes = (
        ["The first row that fits applies. Fees come on top of a payment's limit."] if len(scopes) > 1 else []
    )
    if review.always_asking:
        names = ", ".join(review.always_asking)
        notes.append(f"A phone or an air-gapped signer asks its owner about every payment: {names}.")
    if review.tiers is not None:
        notes.append(_TIERS.format(signer=review.tiers.signer))
    elif any(scope.budgets for scope in scopes):
        notes.append(_BUDGET_PARTS)
        if (plan.charter.t, plan.charter.n) == (2, 3):
            notes[-1] += f" {_HALF_A_BUDGET}"
    if review.custom:
        notes.append(
            f"Custom policies, shown above, are assumed to sign everything: {', '.join(review.custom)}."
        )
    nodes_by_policy: dict[str, list[str]] = {}
    for node, policy in review.built_in.items():
        nodes_by_policy.setdefault(policy, []).append(node)
    for policy, nodes in nodes_by_policy.items():
        filled = ", with the values above" if review.tiers else ""
        notes.append(f"Full policy of {', '.join(nodes)}: `assent pages {policy}.yaml`{filled}")
    if plan.roster.people:
        people = ", ".join(f"{person.name} ({', '.join(person.roles)})" for person in plan.roster.people)
        notes.append(f"Approvers, each on their own device: {people}.")
    client, coordinator = plan.roster.clients[0], plan.roster.coordinators[0]
    notes.append(f"Payments are requested by {client.name}, through {coordinator.endpoint}.")
    if plan.second_host:
        second = plan.roster.coordinators[1]
        notes.append(f"A second coordinator runs on {plan.second_host}, at {second.endpoint}.")
    if others := ", ".join(other.name for other in plan.roster.clients[1:]):
        notes.append(f"These may request them too, in case that device is lost: {others}.")
    return notes


def table_lines(rows: Sequence[Row], parts: int = 1) -> list[str]:
    """Return the table of who must approve which payments, in `WIDTH` columns. Budgets are divided by `parts`."""
    lines = _row_lines([[heading] for heading in _HEADINGS])
    for row in rows:
        lines += _row_lines([["-" * width] for width in _COLUMN_WIDTHS])
        who = ", or ".join(map(_approvers, row.alternatives)) or "always refused"
        if row.wait is not None and len(row.wait.roles) == 1:
            who += (
                f"; one must be {row.wait.roles[0]}, or else the payment waits {_length(row.wait.delay_ms)}"
            )
        elif row.wait is not None:
            who += f"; without {' or '.join(row.wait.roles)}, only after {duration(row.wait.delay_ms)}"
        lines += _row_lines([_limits(row.scope, parts), _payees(row.scope), [who]])
    return lines


def _row_lines(cells: Sequence[Sequence[str]]) -> list[str]:
    columns = [
        [line for text in cell for line in textwrap.wrap(text, width, break_on_hyphens=False)]
        for cell, width in zip(cells, _COLUMN_WIDTHS, strict=True)
    ]
    return [
        "".join(f"  {text:{width}}" for text, width in zip(texts, _COLUMN_WIDTHS, strict=True)).rstrip()
        for texts in zip_longest(*columns, fillvalue="")
    ]


def _limits(scope: Scope, parts: int) -> list[str]:
    limits = ["any amount" if scope.max_sats is None else f"{btc_and_sat(scope.max_sats)} each"]
    for budget in scope.budgets:
        if budget.sum_sats is not None:
            whose = "" if budget.per is None else f" and {budget.per.value}"
            limits.append(f"{btc_and_sat(budget.sum_sats // parts)} per {budget.window}{whose}")
        if budget.count is not None:
            limits.append(f"{budget.count // parts} payments per {budget.window}")
    return limits


def _payees(scope: Scope) -> list[str]:
    if scope.payees is None:
        return ["anyone"]
    payees = [f'list "{name}"' for name in sorted(scope.payees - {"own"})]
    payees += ["this wallet"] if "own" in scope.payees else []
    return [*payees[:1], *(f"or {payee}" for payee in payees[1:])]


def _approvers(approvers: Approvers) -> str:
    parts = [f"{count} {role}{'s' * (count > 1)}" for role, count in approvers.roles]
    names = ", ".join(approvers.nodes)
    if approvers.owners == len(approvers.nodes) > 0:
        parts.append(f"the owner, on {'each of ' * (approvers.owners > 1)}{names}")
    elif approvers.owners:
        parts.append(f"the owner, on {approvers.owners} of {names}")
    return " and ".join(parts) or "nobody"


def code_lines(comparison: Compare | steps.Compare) -> list[str]:
    """Return two lines of words with which owners check that no device was impersonated during pairing.

    The first line must match on every device. The second is this device's own confirmation code.
    """
    return [
        f"    {' '.join(comparison.common_words):{_CODE_WIDTH}}on every screen (check that they match)",
        f"    {' '.join(comparison.own_code):{_CODE_WIDTH}}only on this one (its confirmation code)",
    ]


def show_wallet(output: Output, wallet: PairedWallet) -> None:
    """Print the result of a set-up: the first address on stdout, and the next steps on stderr."""
    datadir = wallet.datadir
    facts = {"wallet": wallet.wallet, "network": datadir.network, "name": wallet.device_name}
    facts |= {"address": wallet.address, "datadir": str(datadir.path)}
    if wallet.address:
        output.talk(f"\nThe wallet {wallet.wallet} is ready.", Level.APPROVAL)
    else:
        output.talk("the wallet has not arrived yet; this device will receive it with the first request")
    if wallet.backup is None:
        output.talk("This device approves or rejects payments and changes: `assent pending` lists them.")
    else:
        facts |= {"backup": str(wallet.backup), "sheet": str(wallet.sheet)}
        output.talk(
            "This device keeps running in the background, so that approved payments finish by themselves.\n"
            "After a reboot, run `assent run --background`."
        )
    if wallet.address:
        output.talk("\nIts first address. Send funds only once every device shows the same one:\n")
    steps = checklist(wallet.wallet) if datadir.network == MAINNET else ()
    output.give({**facts, "checklist": steps} if steps else facts, wallet.address)
    if wallet.sheet is not None:
        output.talk(_SHEET.format(sheet=wallet.sheet, wallet=wallet.wallet))
    if wallet.second_host:
        output.talk(_SECOND_GATEWAY.format(name=wallet.second_host))
    if steps:
        output.talk("\n".join(_checklist_lines(steps, is_first=bool(wallet.set_up))))


def _checklist_lines(steps: Sequence[ChecklistItem], *, is_first: bool) -> list[str]:
    where = "here" if is_first else "on the first device"
    lines = [f"\nBefore this wallet holds more than a small amount, do this {where}:\n"]
    for number, item in enumerate(steps, 1):
        lines += [f"  {number}. {item.text}:", *(f"       {command}" for command in item.commands)]
    return [*lines, f"\n`assent doctor` {where} lists the steps that are still open."]


def wrap(text: str) -> list[str]:
    """Return a paragraph in lines of `WIDTH`, with a hanging indent."""
    return textwrap.wrap(text, WIDTH, subsequent_indent="  ", break_on_hyphens=False)
