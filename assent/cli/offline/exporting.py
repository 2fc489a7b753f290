"""`assent offline export`: create a bundle, the file or QR codes that carry data to an air-gapped signer."""

from __future__ import annotations

import time
from collections.abc import Iterator

import click

from assent._client.airgap.bundles import ExportedBundle, SignerStep, export_bundle
from assent._client.airgap.statements import CarriedStatements
from assent._device.airgap.trip_checks import export_request, trip_warnings
from assent._device.inbox.request_prefix import request_prefix
from assent._device.joining.relay import air_gapped_names
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import air_gapped_option, cosigners_option
from assent.cli.drive.step_lines import there_line
from assent.cli.offline import pairing_relay
from assent.cli.offline.relay import open_relay
from assent.cli.offline.transfer import Giving, give, giving_options
from assent.events import Level
from cluster.errors import UsageError, one_line
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.requests.subject import request_number


@click.command(short_help="Export data for an air-gapped signer (run online).")
@common
@passphrase_options
@click.argument("request", metavar="[ID]", default="")
@air_gapped_option
@cosigners_option
@click.option(
    "--drill",
    is_flag=True,
    help=(
        "Also ask the air-gapped signer for test signatures, to prove that its key shares still work. "
        "`assent offline import` verifies them."
    ),
)
@giving_options
def export(
    call: Call, *, request: str, to: str, others: tuple[str, ...], drill: bool, giving: Giving
) -> None:
    """Export a bundle (a file or QR codes) to carry to an air-gapped signer.

    With ID, the bundle asks the signer to sign that payment request. It may be any id of the payment, as for
    `assent approve`. If the signer's policy names oracles, the command says whose statements the bundle carries,
    and warns of any that are missing or disagree.

    Without ID, the command lists the ids of the open requests. The bundle then carries any pairing steps, key
    generation steps, policy changes, changes of members and new shares that wait for the signer.

    \b
    Examples:
      assent offline export 3fa85f64 --out /media/usb
      assent offline export 3fa85f64 --qr
    """
    prefix = request_prefix(call.locate(), request) if request else ""
    if others and not (to and prefix):
        raise UsageError("--with needs both a request ID and --to", code="missing-option")
    if pairing_relay.is_open(call.locate()):
        pairing_relay.export(call, giving)
        return
    if not prefix and not drill and pairing_relay.export_invitation(call, giving, to):
        return
    if prefix:
        check_request_wanted(call, prefix)
    with open_relay(call) as relay:
        fetch = export_request if prefix else export_bundle
        bundle = fetch(relay, [name for name in (to, *others) if name], prefix, drill=drill)
    give_bundle(call, giving, bundle)


def check_request_wanted(call: Call, prefix: str) -> bool:
    """Raise if the request is for a payment that this device has stopped, so that no signature is completed.

    Return True if that payment has already been broadcast.
    """
    from assent._client.airgap.payments import find_wanted

    attempt = find_wanted(call.locate("client"), prefix)
    return attempt is not None and attempt.was_broadcast


def give_bundle(call: Call, giving: Giving, bundle: ExportedBundle, *, is_keygen: bool = False) -> None:
    """Output a bundle for an air-gapped signer as a file, text or QR codes, and print the user's next steps."""
    signer, request_id, facts = bundle.signer, bundle.request_id, describe_bundle(call, bundle)
    command = "join" if request_id is None and (is_keygen or bundle.keygen_waits_for) else "sign"
    if request_id is None and signer in air_gapped_names(call.locate()):
        call.output.talk(there_line(bundle.content, "the bundle", signer))
    if bundle.step is SignerStep.FINISH:
        call.output.talk(f"Next, take the bundle back to {signer}, and press Enter in its waiting window.")
    else:
        call.output.talk(f"Next, take the bundle to {signer} and run: assent offline {command}")
    if bundle.step is not None:
        facts["step"] = bundle.step
    suffix = "" if request_id is None else f"-{request_id.hex()[:8]}"
    call.output.give(facts | give(call, giving, bundle.content, f"to-{signer}{suffix}.bundle"), "")


def describe_bundle(call: Call, bundle: ExportedBundle) -> dict[str, object]:
    """Print what a bundle holds and what may spoil its round trip, and return the fields of the JSON result."""
    signer, request_id, talk = bundle.signer, bundle.request_id, call.output.talk
    facts: dict[str, object] = {"state": "exported", "for": signer, "good_until_ms": bundle.expires_at_ms}
    if request_id is not None:
        words, number = request_words(request_id), request_number(request_id)
        until = time.strftime("%Y-%m-%d %H:%M %Z", time.localtime(bundle.expires_at_ms // 1000))
        talk(f"request {request_id.hex()[:16]}, for {signer}")
        talk(
            f"  take along the match words “{words}”, the number {number}, and the address or text as you got it"
        )
        talk(
            f"  import the answer by {until}; until then, the online nodes that approved must not restart or sleep"
        )
        if bundle.step is SignerStep.WAIT:
            talk(
                f"  if {signer} then waits for a second bundle, leave its window open and the computer awake"
            )
        for warning in trip_warnings(call.locate(), bundle):
            talk(f"WARNING: {warning}", Level.WARNING)
        facts |= {"request_id": request_id.hex(), "match_words": words, "number": number}
    else:
        waiting = (
            f"; key generation is waiting for {bundle.keygen_waits_for}" if bundle.keygen_waits_for else ""
        )
        talk(f"bundle for {signer}{waiting}")
        for open_id in bundle.open_requests:
            talk(
                f"  it includes no payment; to export an open request, run: assent offline export {open_id.hex()[:16]}"
            )
    if (statements := bundle.statements) is not None:
        facts["statements"] = statements
        if statements.carried:
            talk(f"  it carries the coin statements of these oracles: {', '.join(statements.carried)}")
        if faults := "; ".join(_statement_faults(statements)):
            talk(f"WARNING: {faults}", Level.WARNING)
            talk(
                f"  {signer} cannot judge the balance or the coins unless enough of its policy's oracles agree; "
                "before you go, check `assent status` on the oracles, and export again",
                Level.WARNING,
            )
    for warning in bundle.refusals:
        facts["refusals"] = bundle.refusals
        talk(f"  {warning}", Level.WARNING)
    for cooldown in bundle.cooldowns:
        facts["cooldowns"] = bundle.cooldowns
        for line in cooldown.lines(signer, has_payment=request_id is not None):
            talk(f"  {line}", Level.WARNING if cooldown.left_ms or cooldown.needs else Level.INFO)
    for line in _member_lines(bundle):
        talk(line)
    if bundle.member_changes:
        facts["member_changes"] = bundle.member_changes
    if bundle.dealings or bundle.acknowledgements:
        facts["awaited_steps"] = (*bundle.dealings, *bundle.acknowledgements)
    return facts


def _statement_faults(statements: CarriedStatements) -> Iterator[str]:
    if statements.missing:
        yield f"the bundle has no coin statement of {', '.join(statements.missing)}"
    elif not statements.carried:
        yield "the bundle has no coin statement, because the coordinator knows of no oracle"
    if statements.agreeing < len(statements.carried):
        count = "no two" if statements.agreeing < 2 else f"only {statements.agreeing}"
        yield f"{count} of the statements agree"


def _member_lines(bundle: ExportedBundle) -> Iterator[str]:
    signer = bundle.signer
    for change in bundle.member_changes:
        yield f"  a change of members waits for {signer}: {one_line(change)}"
    yield from (f"  the nodes wait for {signer} to {step}" for step in bundle.dealings)
    if bundle.request_id is not None and (bundle.member_changes or bundle.dealings):
        yield f"  to bring it that after this payment, run: assent offline export --to {signer}"
    elif bundle.member_changes:
        yield "  this bundle asks about that; one round trip after the delay is enough (`assent member list`)"
    yield from (f"  with this bundle, {signer} will {step}" for step in bundle.acknowledgements)
