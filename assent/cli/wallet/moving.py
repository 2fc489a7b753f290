"""The screens of `assent wallet move`."""

from __future__ import annotations

from assent._client.coordinator import require_coordinator
from assent._client.moving.move import MoveResult, make_successor, move_coins
from assent._client.moving.shape import Wishes
from assent._client.moving.successor import Move, check_locks, plan_move
from assent._client.moving.sweep import SweepOptions
from assent._client.new_wallets.keygen import with_newest_roster
from assent._device.checks.successors import check_can_pay, check_holders
from assent.cli.common.call import Call
from assent.cli.common.client import as_client
from assent.cli.common.output import Output
from assent.cli.wallet.keygen import print_fingerprint, print_proposal
from assent.events import Level
from cluster.errors import UsageError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.charter_summary import participant_names
from policy.profile.wording import sats
from taproot.build import DUST_SATS

__all__ = ["part_limit", "run_move"]


def part_limit(text: str) -> int:
    """Parse the value of `--up-to`. Return 0 if there is none."""
    limit = amount_sats(text, "--up-to") if text else 0
    if text and limit < DUST_SATS:
        raise UsageError(f"--up-to must be at least {sats(DUST_SATS)}", code="invalid-amount")
    return limit


def run_move(
    call: Call,
    wallet: str,
    wishes: Wishes,
    options: SweepOptions,
    keygen_times_s: tuple[int, int],
    *,
    accept_policies: bool,
    leave_rest: bool,
) -> None:
    """Show the move and carry it out. `keygen_times_s` has `--timeout` and `--expires`."""
    output = call.output
    with as_client(call, before_unlock=require_coordinator) as unlocked:
        client = with_newest_roster(unlocked)
        move = plan_move(client.party.need_roster_store(), client.book, wallet, wishes)
        if options.leaf not in ("", *(leaf.name for leaf in move.old.charter.leaves)):
            raise UsageError(
                f"wallet {move.old.charter.name} has no recovery leaf {options.leaf}", code="unknown-leaf"
            )
        check_locks(client, move)
        datadir, (old, new) = client.party.datadir, move.charters
        check_holders(datadir, new, output.report)
        _print_plan(output, move, client.party.need_roster())
        output.interruption_advice = "nothing was undone; run this command again to continue the move"
        is_new = move.successor.existing is None
        if is_new:
            print_proposal(output, client, move.successor)
        successor = make_successor(client, move, *keygen_times_s)
        if is_new:
            print_fingerprint(output, successor)
        check_can_pay(datadir, old, new, output.report, is_accepted=accept_policies)
        result = move_coins(client, move, options, accept_policies=accept_policies, leave_rest=leave_rest)
    if not move.old.is_marked:
        output.talk(
            f"Other clients and tills may still hand out addresses of wallet {old.name}. To stop them, run "
            f"`assent wallet retire --wallet {old.name}` on two of its nodes.",
            Level.WARNING,
        )
    _print_result(output, result)


def _print_plan(output: Output, move: Move, roster: Roster) -> None:
    old, new = move.charters
    output.talk(f"{'continuing the' if move.is_recorded else 'new'} move of all coins")
    output.talk(f"  from {_title(old, roster)}")
    output.talk(f"  to   {_title(new, roster)}")
    if move.is_recorded:
        return
    if move.old.successors:
        output.talk("The earlier successor is given up. Approve no payment to it any more.", Level.WARNING)
    output.talk("No stolen device may hold the successor; leave one out with --exclude NAME.")
    if new.t < old.t:
        output.talk(
            f"The successor needs only {new.t} to sign, where the old wallet needs {old.t}.", Level.WARNING
        )
    if new.t == len(new.cosigners) and old.t < len(old.cosigners):
        output.talk(
            "The successor needs all its signers, so losing one more stops its payments.", Level.WARNING
        )


def _title(charter: Charter, roster: Roster) -> str:
    names = participant_names(charter, roster)
    removed = charter.participants(entry.identity for entry in roster.former)
    signers = ", ".join(f"the removed {names[i]}" if i in removed else names[i] for i in charter.cosigners)
    return f"wallet {charter.name}: {charter.t} of {len(charter.cosigners)} ({signers}), {charter.scheme}"


def _print_result(output: Output, result: MoveResult) -> None:
    old, new = result.wallet, result.successor
    default = (
        f"Commands on this client now use wallet {result.default} unless they have --wallet."
        if result.default
        else f"This client has several wallets in use, so give --wallet {new} to its commands."
    )
    for line in (
        f"{default} Other devices need --wallet {new}.",
        f"Give every payer an address from `assent receive --wallet {new}`. Old addresses still receive, and old seed "
        f"phrases with an old backup can spend that for ever; `assent wallet move --wallet {old}` moves it.",
        f"On each till and other client, run `assent wallet take {new}`, and show only its addresses.",
        f"Point programs at wallet {new}, and replace the tokens that are limited to {old} (`assent token list`). "
        "Labels and grants stay with the old wallet. Its payments still count, so a repeat does not pay again.",
        f"Keep the backups of {old}, and enough of its nodes to sign.",
    ):
        output.talk(line)
    moved = f"{sats(result.moved_sats)} is confirmed in wallet {new}, for {sats(result.fee_sats)} of fees"
    rest = "; ".join(group.advice for group in result.left)
    text = (
        f"done: wallet {old} is empty; {moved}" if result.done else f"{moved}; left in wallet {old}: {rest}"
    )
    output.give(result, output.amounts(text))
