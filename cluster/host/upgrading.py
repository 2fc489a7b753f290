"""Decides whether a wallet's log may move to the rules that have payments."""

from __future__ import annotations

from cluster.host.hosted import WalletParts
from cluster.host.troubles import Trouble
from lightning.log.state import PAYMENT_RULES
from lightning.values import Refusal


def check_upgradable(wallet: WalletParts) -> None:
    """Raise Refusal unless the log has payments, or w members know them and none is known to be older."""
    if wallet.records.is_upgrading:
        return
    context, members, group = wallet.context, wallet.members, wallet.group
    known = [i for i, key in enumerate(group.members) if context.versions.reads_channels(key)]
    older = [members.name(i) for i in known if not context.versions.reads_channel_payments(group.members[i])]
    if older:
        reason = f"payments through channels need a newer release of Assent; upgrade {', '.join(older)}"
        raise Refusal(Trouble.OLD_MEMBER, reason)
    if len(known) < group.w:
        raise members.too_few(group.w, known)


def ask_upgrade(wallet: WalletParts) -> None:
    """Have the next entry move the log to the rules with payments, if it lacks them. Raise Refusal if it may not."""
    if wallet.records.state.rules < PAYMENT_RULES:
        check_upgradable(wallet)
        wallet.wants_upgrade = True
        wallet.log.wake()
