"""Move a node to today's version of its ready policy, as an ordinary policy change."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Literal

from msgspec import Struct, structs

from assent._client.members.roster_stores import present_roster
from assent._device.policies.allow_payee import own_changes
from assent._device.policies.channel_policies import PolicyState, channel_policies, policy_state
from assent._device.policies.channel_rescues import (
    ChannelRescue,
    RescuePlan,
    plan_rescues,
    propose_rescue,
    replace_policy,
)
from assent._device.policies.copied_rules import Copied, rescue_addresses, with_copies, with_rescue_to
from assent._device.policies.endings import ended_among, waiting_permits
from assent._device.policies.own_addresses import wallet_with
from assent._device.policies.policies import active_texts, policy_for
from assent._device.policies.profile_files import profile_of
from assent._device.policies.ready import built_in_policy_texts
from assent._device.policies.rescue_address import parse_rescue
from assent._device.policies.upgrade_words import edit_words
from assent._device.policies.vacancies import roster_at
from assent.events import Event, Progress
from assent.node import Node, Signer
from cluster.admin.control.pending import ChangeShown, Difference
from cluster.errors import ClusterError, Refused, StateError, UsageError
from cluster.features.pairing.policy_upgrade import (
    Choices,
    Upgrade,
    is_outdated,
    possible_upgrades,
    upgrade_of,
)
from cluster.features.pairing.protocol.set_ups import is_plain_address
from cluster.io.presence import is_file
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import read_config
from cluster.protocol.requests.changes.policy_changes import impossible_consents, rule_of
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.profiles import Texts
from policy.comparing.diff import compare
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import Profile
from policy.profile.wording import duration, shown, shown_in_ascii
from taproot import Network
from taproot.scripts import address_to_script

__all__ = [
    "PolicyUpgrade",
    "UpgradeAvailable",
    "UpgradePlan",
    "offered_upgrades",
    "plan_upgrade",
    "propose_upgrade",
    "report_upgrade",
    "write_upgrade",
]

_CHANNELS = "channels"


class UpgradeAvailable(Event, frozen=True):
    """Event: a node's policy is a ready policy that has a newer version."""

    def describe(self) -> str:
        """Return a note that names the command to review the newer policy."""
        return (
            "a newer version of this node's ready policy is available; see `assent policy upgrade --dry-run`"
        )


class PolicyUpgrade(Struct, frozen=True):
    """An upgrade of a node's policy.

    Attributes:
        state: `current` if there is nothing to change, `available` if it is not proposed, `pending` while it
            waits as `change`, or `active` if it has just taken effect.
        recognised: the ready policy from which the node's policy was made, or None if it is the owner's own.
        direction: how the new policy compares with the active one; `changes` has the differences.
        kept: the owner's edits that the new policy has too.
        dropped: what the owner would lose.
        if_lost: what to do if somebody whose consent the change needs is lost, or None if it needs none.
        text: the new policy.
        file: the file to which it was written, if any.
        channel_wallets: what a change of the rescue means for the channel wallets that have a policy of their own.
        ended: the ids of the waiting changes and proposals that a tightening has ended at this node.
    """

    state: Literal["current", "available", "pending", "active"]
    recognised: str | None
    direction: str
    changes: list[Difference]
    kept: list[str]
    dropped: list[str]
    has_rescue: bool
    if_lost: str | None
    text: str
    change: ChangeShown | None = None
    file: str | None = None
    channel_wallets: tuple[ChannelRescue, ...] = ()
    ended: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class UpgradePlan:
    """A prepared upgrade.

    Attributes:
        replaces_pending: another change is pending. A looser upgrade includes it, and its wait starts again.
        missing: the consents that the change needs and that nobody in the roster can give, or "".
    """

    upgrade: PolicyUpgrade
    texts: Texts
    wallet: str
    replaces_pending: bool
    missing: str
    rescues: tuple[RescuePlan, ...] = ()

    @property
    def has_proposals(self) -> bool:
        """True if there is a new policy to propose, for any wallet."""
        return self.upgrade.state == "available" or any(plan.texts is not None for plan in self.rescues)

    def check(self, *, force: bool) -> None:
        """Raise unless the upgrade may be proposed. `force` accepts the loss of what it drops."""
        if self.missing:
            raise StateError(
                f"this policy cannot be loosened, because of missing consents ({self.missing}); {self.upgrade.if_lost}",
                code="policy-change-locked",
            )
        if self.upgrade.dropped and not force:
            dropped = "; ".join(map(edit_words, self.upgrade.dropped))
            raise Refused(
                f"the upgrade would drop {shown(dropped, 300)}; nothing was changed; "
                "to accept that, give --force",
                code="upgrade-drops-rules",
            )


def plan_upgrade(
    datadir: DataDir, wallet: str, choices: Choices, copied: Collection[Copied] = ()
) -> UpgradePlan:
    """Work out the upgrade of a running or stopped node's policy, without changing anything.

    A channel wallet keeps its tiers. It gets the rescue address in `choices`, and the `copied` rules of the node.

    Raises:
        UsageError: `choices` is invalid or must say more.
    """
    node = Node(datadir)
    if choices.rescue_to:
        _check_rescue_address(choices.rescue_to, node, wallet)
    roster, state = _policy_roster(roster_at(datadir), datadir), policy_state(node, wallet)
    is_channel_wallet = bool(wallet) and wallet in channel_policies(node)
    if copied and (not is_channel_wallet or choices.set_up):
        raise UsageError(
            "--copy needs a running node, --wallet with a channel wallet that has a policy of its own, and no --set-up",
            code="conflicting-options",
        )
    arguments = state.latest.text, read_config(datadir).name, roster, built_in_policy_texts(), choices
    if is_channel_wallet and (copied or not possible_upgrades(*arguments)):
        return _plan(wallet, state, roster, *_channel_upgrade(datadir, state, choices.rescue_to, copied))
    found = upgrade_of(*arguments)
    plan = _plan(wallet, state, roster, found, replace(state.latest, text=found.text))
    rescues = () if wallet else tuple(plan_rescues(node, plan.texts, is_named=bool(choices.rescue_to)))
    upgrade = structs.replace(plan.upgrade, channel_wallets=tuple(rescue.shown for rescue in rescues))
    return replace(plan, upgrade=upgrade, rescues=rescues)


def _channel_upgrade(
    datadir: DataDir, state: PolicyState, rescue_to: str, copied: Collection[Copied]
) -> tuple[Upgrade, Texts]:
    address = rescue_to and parse_rescue(rescue_to, datadir.network)
    try:
        texts = state.edited(partial(_channel_texts, active_texts(datadir, ""), address, copied))
        remaining = set(rescue_addresses(profile_of(texts)))
    except SettingsError as error:
        raise UsageError(
            f"this node's rules do not fit that wallet's policy ({error}); change it with `assent policy set`",
            code="invalid-policy",
        ) from None
    before = rescue_addresses(profile_of(state.latest)) if address or Copied.RESCUE in copied else []
    dropped = tuple(f"rescue.to: {old}" for old in before if old not in remaining)
    return Upgrade("", "", _CHANNELS, texts.text, dropped=dropped), texts


def _channel_texts(own: Texts, address: str, copied: Collection[Copied], texts: Texts) -> Texts:
    if address and not profile_of(texts).rescue_scripts:  # it takes the node's fee and approvers
        copied = {*copied, Copied.RESCUE}
    texts = with_copies(texts, own, copied)
    return with_rescue_to(texts, [address]) if address else texts


def _plan(wallet: str, state: PolicyState, roster: Roster, found: Upgrade, texts: Texts) -> UpgradePlan:
    pending = state.pending
    is_new = (texts.text, texts.base) != (state.latest.text, state.latest.base)
    old = profile_of(state.active)
    new = _checked(texts, old, roster)
    diff = compare(old, new)
    loosens = diff.direction.value in {"looser", "both"}
    upgrade = PolicyUpgrade(
        state="available" if is_new else "current" if pending is None else "pending",
        recognised=found.recognised or None,
        direction=diff.direction.value,
        changes=Difference.all_of(diff),
        kept=[*found.kept],
        dropped=[*found.dropped],
        has_rescue=bool(new.rescue_scripts),
        if_lost=_if_lost(rule_of(old)),
        text=found.text,
        change=None if is_new else pending,
    )
    missing = impossible_consents(rule_of(old), roster) if loosens else ""
    return UpgradePlan(upgrade, texts, wallet, is_new and pending is not None, missing)


def propose_upgrade(node: Node, plan: UpgradePlan, signer: Signer) -> PolicyUpgrade:
    """Propose the upgrade to a running node. Call `plan.check` first."""
    upgrade = plan.upgrade
    if upgrade.state == "available":
        waiting = [proposal.id for proposal in waiting_permits(node)]
        result = replace_policy(node, plan.texts, plan.wallet, signer)
        if result.in_force:
            upgrade = structs.replace(upgrade, state="active", ended=ended_among(node, waiting))
        else:
            upgrade = structs.replace(upgrade, state="pending", change=result.change)
    rescues = tuple(propose_rescue(node, rescue, signer) for rescue in plan.rescues)
    return structs.replace(upgrade, channel_wallets=rescues)


def write_upgrade(plan: UpgradePlan, file: Path) -> PolicyUpgrade:
    """Write the new policy to `file`, unless it is there already. Call `plan.check` first."""
    if plan.upgrade.recognised == _CHANNELS and plan.texts.base:
        raise UsageError(
            "this policy has a base, so it needs two files; leave out --out", code="conflicting-options"
        )
    data = plan.texts.text.encode()
    if not is_file(file) or file.read_bytes() != data:
        write_private(file, data, replace=False)
    return structs.replace(plan.upgrade, file=str(file))


def report_upgrade(node: Node, progress: Progress) -> None:
    """Report if a running node's default policy has a newer version, unless its upgrade is pending."""
    with suppress(ClusterError):  # the node is stopped
        if offered_upgrades(node, ""):
            progress(UpgradeAvailable())


def offered_upgrades(node: Node, wallet: str) -> list[Upgrade]:
    """Return the upgrades of a wallet's policy: several if the owner must choose, and none if one is pending.

    Each includes any other pending change, because proposing it replaces that change.
    """
    if (policy := policy_for(wallet, node.policies())) is None:
        return []
    text = policy.text
    for pending in own_changes(node.changes(), policy.wallet or ""):
        text = node.change_texts(pending.id).text
    roster = _policy_roster(present_roster(node), node.datadir)
    arguments = text, read_config(node.datadir).name, roster, built_in_policy_texts()
    return possible_upgrades(*arguments, Choices()) if is_outdated(*arguments) else []


def _policy_roster(roster: Roster, datadir: DataDir) -> Roster:
    """Return the roster for which this node's ready policy was made: the first, unless the node joined later."""
    name = read_config(datadir).name
    return roster.first if any(node.name == name for node in roster.first.nodes) else roster


def _check_rescue_address(address: str, node: Node, wallet: str) -> None:
    """Raise UsageError unless a sweep to `address` would take the coins out of the wallet, and keep them safe."""
    network = node.datadir.network
    try:
        script = address_to_script(parse_rescue(address, network), Network(network))
    except (UsageError, ValueError):
        script = b""
    if not script or not is_plain_address(address):
        raise UsageError(
            f"--rescue-to: {shown_in_ascii(address, 100)} is not a usable {network} address",
            code="invalid-address",
        )
    if owner := wallet_with(script, node, wallet):
        raise UsageError(
            f"--rescue-to: that is an address of wallet {owner} itself; take one from a wallet that none of "
            "these devices can spend from",
            code="invalid-address",
        )


def _checked(texts: Texts, old: Profile, roster: Roster) -> Profile:
    """Parse the new policy. Raise UsageError if it is invalid, or newly needs consents that nobody can give."""
    try:
        new = profile_of(texts, "the new policy")
    except SettingsError as error:
        raise UsageError(
            f"your edits do not fit the ready policy ({error}); start from `assent policy new`",
            code="invalid-policy",
        ) from None
    if (missing := impossible_consents(rule_of(new), roster)) and not impossible_consents(
        rule_of(old), roster
    ):
        raise UsageError(
            f"that set-up does not fit this cluster, because of missing consents ({missing}); choose another",
            code="wrong-set-up",
        )
    return new


def _if_lost(rule: ChangeRule) -> str | None:
    advice = []
    if rule.people.groups:
        advice.append(
            "if an approver who must consent is lost, the change is locked until the nodes' owners replace them with "
            f"`assent member replace NAME --with NEW`, which then takes {duration(rule.contested_delay_ms)}"
        )
    if rule.nodes:
        advice.append(
            "if a node whose owner must consent is lost, the change is locked until that node is recovered from its "
            "seed phrase with `assent recover`"
        )
    return "; ".join(advice) or None
