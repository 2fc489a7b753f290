"""Decides whether a wallet's log may move to version 2 or 3 of the rules. It does so only when a step needs them."""

from __future__ import annotations

from cluster.features.channels.host.hosted import WalletParts
from lightning.log.state import PAYMENT_RULES, State
from lightning.log.steps import Upgrade


def check_upgradable(wallet: WalletParts, rules: int = PAYMENT_RULES, need: int = 0) -> None:
    """Raise Refusal unless the log has these rules, or `need` or w members have greeted."""
    if wallet.records.coming_rules >= rules:
        return
    greetings, members, group = wallet.context.greetings, wallet.members, wallet.group
    known = [i for i, key in enumerate(group.members) if greetings.has_greeted(key)]
    if len(known) < (need := need or group.w):
        raise members.too_few(need, known)


def upgrades(wallet: WalletParts, state: State, rules: int) -> tuple[Upgrade, ...]:
    """Return the steps that bring `state` to these rules, if it lacks them. Raise Refusal if it may not have them."""
    if state.rules < rules:
        check_upgradable(wallet, rules)
    return tuple(Upgrade(version) for version in range(state.rules + 1, rules + 1))


def ask_upgrade(wallet: WalletParts) -> None:
    """Have the next entry move the log to the rules with payments, if it lacks them. Raise Refusal if it may not."""
    if wallet.records.state.rules < PAYMENT_RULES:
        check_upgradable(wallet)
        wallet.wants_upgrade = True
        wallet.log.wake()
