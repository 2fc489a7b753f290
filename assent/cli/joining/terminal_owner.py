"""The prompts of `assent start`, `assent join` and `assent offline join`."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Callable, Sequence

import click

from assent._device.joining.owner import Count, Invite, PlanReview, TierAmount
from assent._device.policies.rescue_address import NO_RESCUE
from assent.cli.common.call import Call
from assent.cli.common.mainnet import typed_acknowledgement
from assent.cli.common.output import Output, btc_and_sat, words_table
from assent.cli.common.seed_phrase import CLEAR, NEEDS_BACKUP
from assent.cli.joining.screen import code_lines, custom_policy_lines, invite_lines, plan_lines, warning_lines
from assent.events import Level
from cluster.errors import UsageError
from cluster.features.pairing.protocol.tiers import DEVICES, THRESHOLD, TIERS
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import Seed
from cluster.signer.judge.profiles import Texts

__all__ = ["TerminalOwner", "ask_for_code"]

_COUNT_PROMPTS = {
    Count.DEVICES: "How many devices, including this one",
    Count.SIGNING_DEVICES: "How many devices hold a key share",
    Count.THRESHOLD: "How many of them must agree to a payment",
    Count.TREASURERS: "How many treasurers, each with their own device",
}
_TIER_PROMPTS = {
    TierAmount.SMALL: (
        "A computer signs a small payment without asking, and a phone takes one tap.",
        "Small payments go up to",
    ),
    TierAmount.LARGER: (
        "A larger one needs your approval on two devices.",
        "The air-gapped signer must sign above",
    ),
}


class TerminalOwner:
    """The terminal prompts that a user answers while this device joins a new wallet. Implements `Owner`."""

    def __init__(self, call: Call, name: str = "") -> None:
        """Take any `name` that was given as an option. Raise UsageError unless stdin and stderr are terminals."""
        if not sys.stdin.isatty():
            raise UsageError(
                "this command is interactive and needs a terminal; for scripts, see "
                "`assent pages start-and-join#manual-set-up`",
                code="no-terminal",
            )
        if not sys.stderr.isatty():
            raise UsageError(
                "this command shows the seed phrase, which must not reach a file; do not redirect stderr (`2>`)",
                code="no-terminal",
            )
        self._call = call
        self._name = name
        self._talk = call.output.talk

    def invitation(self) -> str:
        """Prompt for the invitation."""
        return _prompt("The invitation that the first device shows")

    def mainnet_acknowledgement(self) -> str:
        """Show the warning about mainnet, and prompt for the acknowledgement."""
        return typed_acknowledgement(self._call.output)

    def device_name(self, suggestion: str) -> str:
        """Prompt for this device's name. A given one serves once, since it may be taken."""
        given, self._name = self._name, ""
        return given or _prompt("What is this device called", suggestion)

    def count(self, what: Count, default: int, least: int, most: int) -> int:
        """Prompt for the number of devices, signers or treasurers, until it is between `least` and `most`."""
        number: int = click.prompt(
            _COUNT_PROMPTS[what], default=default, type=click.IntRange(least, most), err=True
        )
        return number

    def threshold_or_tiers(self) -> int | None:
        """Prompt for the threshold of three devices, and return None for the answer `tiers`."""
        self._talk(
            "\nWith the answer 2, any two devices can pay any amount. If one is air-gapped, you\n"
            f"can answer `{TIERS}`. Two still sign, but the largest payments then need that one."
        )
        counts = click.IntRange(THRESHOLD, DEVICES)
        threshold: int | None = click.prompt(
            _COUNT_PROMPTS[Count.THRESHOLD],
            default=str(THRESHOLD),
            value_proc=lambda typed: None if typed.strip().lower() == TIERS else counts(typed),
            err=True,
        )
        return threshold

    def tier_amount(self, which: TierAmount, default_sats: int, parse: Callable[[str], int]) -> int:
        """Prompt for one of the tiers' amounts until it is valid."""
        meaning, question = _TIER_PROMPTS[which]
        self._talk(f"\n{meaning}")
        while True:
            try:
                return parse(_prompt(question, btc_and_sat(default_sats).partition(" (")[0]))
            except UsageError as error:
                self._talk(str(error), Level.WARNING)

    def rescue_address(self, parse: Callable[[str], str]) -> str:
        """Prompt for the rescue address until it is valid or skipped."""
        self._talk(
            "\nAfter a theft or a loss, `assent rescue` can sweep all coins to one address, chosen now.\n"
            "Take it from another wallet that none of these devices can spend from."
        )
        while True:
            try:
                address = parse(_prompt("Rescue address", NO_RESCUE))
            except UsageError as error:
                self._talk(str(error), Level.WARNING)
                continue
            if not address:
                self._talk(
                    "Without one there is no rescue. To add one, start again with --rescue-to.", Level.WARNING
                )
            return address

    def new_passphrase(self) -> bytes:
        """Read a new passphrase. At a prompt, the user must type it twice."""
        return self._call.new_passphrase("A passphrase for this device")

    def unlock(self, datadir: DataDir) -> tuple[bytes, Seed]:
        """Read the passphrase and decrypt the seed with it."""
        return self._call.open_seed(datadir)

    def record_seed_phrase(self, name: str, words: Sequence[str]) -> None:
        """Show the seed phrase, clear the screen, and ask for two of its words. Repeat until both are right."""
        while True:
            self._talk(
                f"\nWrite these 24 words on paper, in order. They are the seed phrase of `{name}`,\n"
                f"and they cannot be shown again:\n\n{words_table(words)}\n\n{NEEDS_BACKUP}\n"
            )
            click.pause("Press any key when you have written them down; that clears the screen...", err=True)
            sys.stderr.write(CLEAR)
            first, second = sorted(secrets.SystemRandom().sample(range(len(words)), 2))
            typed = _prompt(f"From your paper, words {first + 1} and {second + 1}").lower().replace(",", " ")
            if [word[:4] for word in typed.split()] == [words[first][:4], words[second][:4]]:
                return
            self._talk("Those words do not match. Here is the seed phrase again.", Level.WARNING)

    def show_invite(self, invite: Invite) -> None:
        """Print the instructions for joining."""
        self._talk("\n".join(invite_lines(invite)))

    def review_plan(self, review: PlanReview) -> bool:
        """Show the proposed wallet and this device's confirmation code, for the owner to review.

        First, the owner must accept every device's policy that is not built in. Return False if any is
        rejected.
        """
        for name, text in review.custom.items():
            self._talk(f"\n{name}'s policy is not a built-in one. Read all of it:\n", Level.WARNING)
            words = custom_policy_lines(Texts(text), verbose=self._call.output.verbose)
            click.echo("\n".join(words), err=True)  # `talk` would convert its amounts
            if not click.confirm(
                f"\nIs this the policy that you agreed on for {name}?", default=False, err=True
            ):
                return False
        self._talk("\n".join(["", *plan_lines(review, verbose=self._call.output.verbose), ""]))
        if review.comparison.plan.sells:
            from assent.cli.joining.selling_summary import selling_lines

            self._talk("\n".join([*selling_lines(review.comparison.plan, self._call.output.amounts), ""]))
        if review.warnings:
            self._talk("\n".join([*warning_lines(review), ""]), Level.WARNING)
        self._talk("\n".join([*code_lines(review.comparison), ""]))
        return True

    def confirmation_code(self, name: str, *, is_retry: bool) -> str | None:
        """Prompt for the confirmation code that the device `name` shows. Return None if the user types `no`."""
        return ask_for_code(self._call.output, name, is_retry=is_retry)


def ask_for_code(output: Output, name: str, *, is_retry: bool) -> str | None:
    """Prompt for the confirmation code that the device `name` shows. Return None if the user types `no`."""
    if is_retry:
        output.talk(f"That is not the code expected from {name}. Check its screen again.", Level.WARNING)
    typed = _prompt(f"Confirmation code shown on {name} (or no)")
    return None if typed.strip().lower() == "no" else typed


def _prompt(question: str, default: str | None = None) -> str:
    answer: str = click.prompt(question, default=default, err=True)
    return answer
