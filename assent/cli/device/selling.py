"""The screens and prompts that a seller's set-up adds to `assent start` and `assent join`."""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path

import click
from msgspec.structs import replace

from assent._device.joining.device import Device
from assent._device.joining.finish import FinishSelling, PairedWallet
from assent._device.members.inviting import Host
from assent._device.members.reviewing import check_fingerprint
from assent._device.members.voters import Voter
from assent._device.selling.finish import Terms, finish_selling
from assent._device.selling.plan import channel_charter
from assent.cli.common.call import Call, PassphraseSource
from assent.cli.common.unreviewed import acknowledge_channels
from assent.cli.inbox.member_options import MemberOptions
from assent.cli.inbox.member_questions import MemberQuestions
from assent.cli.joining.screen import show_wallet
from assent.cli.member.invitation import TerminalHost
from assent.cli.member.voting import asked_positions
from assent.cli.notify import offer_notifications
from assent.cli.wallet.keygen import print_fingerprint
from assent.events import Level
from cluster.admin.control.channel_requests import MemberNeeds
from cluster.errors import Refused
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["TerminalSeller", "selling"]

_SITTING_S = 600
"""How long after the pairing the web server is added without the passphrase."""


def selling(call: Call, chain: str) -> FinishSelling:
    """Return the rest of a seller's set-up, at this terminal. `chain` is the backend that was given as an option."""

    def finish(device: Device, plan: CheckedPlan, invitation: Invitation, proposes: bool) -> PairedWallet:
        seller = TerminalSeller(call, device.datadir, plan, chain)
        return finish_selling(device, plan, invitation, seller, call.output.report, proposes=proposes)

    return finish


class TerminalSeller:
    """The prompts after the approval. Implements `Seller`."""

    def __init__(self, call: Call, datadir: DataDir, plan: CheckedPlan, chain: str) -> None:
        self._call = replace(call, datadir=datadir.root, network=datadir.network)
        self._datadir, self._chain = datadir, chain
        self._charter: Charter = channel_charter(plan)
        self._unlocked_s = time.time()
        call.output.interruption_advice = "run this command again to resume; all that is made stays valid"

    def _questions(self, address: str = "") -> MemberQuestions:
        given = MemberOptions(chain=self._chain, listen=address)
        return MemberQuestions(self._call, self._datadir, self._charter, given, asks=True, asks_again=True)

    def settings(self, config: Config, address: str) -> Config:
        """Ask for the backend and the listener, unless they are given and work."""
        questions = self._questions(address)
        config = questions.with_listener(questions.with_backend(config, has_oracles=False), None)
        if config.member_listen:
            self._call.output.talk(
                f"the other members reach this node at {config.member_listen}; `assent channel listen` changes that"
            )
        return config

    def terms(self, needs: MemberNeeds) -> Terms:
        """On mainnet, ask for the acknowledgement, the cap, the dealer and the peers."""
        is_accepted = acknowledge_channels(self._call, self._charter, is_given=False)
        return Terms(is_accepted, *self._questions().terms(needs))

    def show_wallets(self, savings: PairedWallet, channels: Wallet, sheet: Path) -> None:
        """Print the channel wallet's fingerprint and the savings' first address, and ask where to notify."""
        output, name = self._call.output, channels.charter.name
        output.talk(f"\nThe channel wallet {name} is ready.", Level.APPROVAL)
        print_fingerprint(output, channels)
        output.talk(
            f"Its backup is verified. Print it too, and keep it with every seed phrase:\n\n    {sheet}"
        )
        show_wallet(output, savings)
        offer_notifications(self._call, self._datadir)

    def host(self) -> Host:
        """Say who is invited, and return the inviter's prompts."""
        self._call.output.talk("\nThe last newcomer is the web server. Use another machine than this one.")
        return TerminalHost(self._call, None)

    def confirm_owner(self) -> None:
        """Prompt for the passphrase once the pairing is ten minutes old."""
        if self._call.passphrase.asks and abs(time.time() - self._unlocked_s) > _SITTING_S:
            self._call.output.talk(
                "This screen has waited for a while, so the web server needs your passphrase."
            )
            replace(self._call, passphrase=PassphraseSource()).unlock(self._datadir).wipe()
            self._unlocked_s = time.time()

    def knows_receiver(self, voter: Voter, change_id: str) -> bool:
        """Ask for two words of the web server's fingerprint, which is never shown here, until they fit."""
        first, second = positions = asked_positions()
        question = f"Words {first + 1} and {second + 1} of the fingerprint on the web server's screen (or no)"
        while (typed := click.prompt(question, err=True).strip().lower()) != "no":
            with suppress(Refused, ValueError):  # the second is for another number of words
                words = dict(zip(positions, typed.replace(",", " ").split(), strict=True))
                check_fingerprint(voter.roster_store(), bytes.fromhex(change_id), words)
                return True
            self._call.output.talk(
                "Those words do not fit, so this may be somebody else's key. Compare again, or type no.",
                Level.WARNING,
            )
        return False
