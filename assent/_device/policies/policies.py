"""Read, set, compare and simulate a node's policy, whether the node is running or stopped.

A wallet uses the node's default policy unless it has its own. Pass "" as `wallet` to select the default policy.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import closing, suppress
from typing import ClassVar

from assent._device.policies.differences import difference_lines
from assent._device.policies.profile_files import profile_of, profiles_of, wall_ms
from assent.events import Event, Level, Progress
from assent.node import Node
from cluster.admin.control.pending import ChangeShown, Difference, PolicySet
from cluster.admin.control.reports import Simulated
from cluster.admin.control.status_replies import PolicyShown
from cluster.admin.end_words import end_lines
from cluster.admin.facts import no_policy, no_wallet
from cluster.errors import ClusterError, StateError, Waiting, one_line
from cluster.io.storage.archive import Archive
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import ElectrumBackend
from cluster.process.party import Party, active_policies, opened
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.holds import HoldSettled
from cluster.protocol.records.table import note, read
from cluster.protocol.wallets.charter import Charter
from cluster.signer.judge.profiles import ProfileComparison, Profiles, Texts, texts_of
from cluster.signer.judge.restored import RestoredHolds

__all__ = [
    "CooldownRestarted",
    "PolicyCompared",
    "PolicyPitfall",
    "StoredPolicyInvalid",
    "Unlock",
    "active_policy",
    "active_texts",
    "change_waits",
    "compare_with_active",
    "policy_for",
    "removes_rescue",
    "set_at_stopped_node",
    "simulate",
    "warn_of_pitfalls",
]

Unlock = Callable[[DataDir], Seed]


class PolicyCompared(Event, frozen=True):
    """A proposed profile was compared with the active policy."""

    direction: str
    changes: Sequence[Difference]

    def describe(self) -> str:
        """Return a line that says whether the new profile is looser or tighter, then one for each difference."""
        return "\n".join(difference_lines(self.direction, self.changes))


class PolicyPitfall(Event, frozen=True):
    """A proposed profile has a rule that probably does not do what was meant, or that nobody can meet."""

    level: ClassVar[Level] = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return the linter's warning, with its line and the suggested fix."""
        return one_line(self.text)


class CooldownRestarted(Event, frozen=True):
    """A looser profile has replaced the pending change with the id `replaced`."""

    level: ClassVar[Level] = Level.WARNING
    replaced: str

    def describe(self) -> str:
        """Say that the earlier change's time and consents are lost, and how to look at a change instead."""
        return (
            f"this replaces the pending change {self.replaced[:16]}, so the cooldown and any consents start again; "
            "`assent policy changes` shows a change without restarting it"
        )


class StoredPolicyInvalid(Event, frozen=True):
    """Event: a node's stored policy cannot be parsed, so a new profile may replace it even if that is looser."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a warning that the stored policy cannot be compared with the new profile, with the reason."""
        return f"cannot compare with the stored policy: {self.reason}"


def policy_for(wallet: str, policies: Sequence[PolicyShown]) -> PolicyShown | None:
    """Return the wallet's own policy, or else the default policy, or None."""
    by_wallet = {policy.wallet: policy for policy in policies}
    return by_wallet.get(wallet) or by_wallet.get(None)


def active_policy(datadir: DataDir, wallet: str) -> PolicyShown:
    """Return the node's active policy for `wallet`.

    If the wallet has no policy and there is no default policy, return another wallet's. Raise StateError if the
    node has no policy at all.
    """
    node = Node(datadir)
    policies = node.policies() if node.is_running() else _stored_policies(datadir)
    if not policies:
        raise no_policy()
    return policy_for(wallet, policies) or policies[0]


def active_texts(datadir: DataDir, wallet: str) -> Texts:
    """Return the profile that covers a wallet, with its payee lists. Raise StateError if there is none."""
    node = Node(datadir)
    texts = _texts_at_running_node(node, wallet) if node.is_running() else _stored_texts(datadir, wallet)
    if texts is None:
        raise no_policy()
    return texts


def removes_rescue(datadir: DataDir, texts: Texts, wallet: str) -> bool:
    """Return True if the active policy has a rescue address and `texts` has none. That counts as a tightening."""
    try:
        return not profile_of(texts).rescue_scripts and bool(
            profile_of(active_texts(datadir, wallet)).rescue_scripts
        )
    except ClusterError:  # there is no policy yet, or `set_policy` reports the fault
        return False


def compare_with_active(datadir: DataDir, texts: Texts, wallet: str, progress: Progress) -> ProfileComparison:
    """Compare a profile with a wallet's active policy. If the node is stopped, compare with its default policy."""
    from assent._device.policies.wallet_ids import with_ids_at

    node = Node(datadir)
    if node.is_running():
        texts = with_ids_at(node, texts)
        profiles = profiles_of(datadir.network)
        if (active := _texts_at_running_node(node, wallet)) is not None:
            profiles.adopt(active, NO_WALLET, at_ms=0, policy_ms=0)
    else:
        with opened(datadir, "node") as party:
            profiles = _stored_profiles(party, NO_WALLET, progress)
    return profiles.weigh(_with_active_ids(map(texts_of, profiles.kept.values()), texts), NO_WALLET)


def _with_active_ids(active: Iterable[Texts], texts: Texts) -> Texts:
    """Return a profile with the ids of the wallets that the active ones name. Raise StateError if it lacks others."""
    from assent._device.policies.wallet_ids import require_wallet_ids, wallets_in, with_ids_of

    for policy in active if wallets_in(texts) else ():
        with suppress(ValueError):  # it no longer loads
            texts = with_ids_of(wallets_in(policy), texts)
    require_wallet_ids(texts)
    return texts


def has_only_electrum(datadir: DataDir) -> bool:
    """Return True if a node's config.yaml is valid, and its chain backends are all Electrum servers."""
    with suppress(ClusterError):
        return {type(backend) for backend in read_config(datadir).chain} == {ElectrumBackend}
    return False


def warn_of_pitfalls(datadir: DataDir, texts: Texts, progress: Progress) -> None:
    """Report each role that nobody holds, and each rule on the chain that bypasses a tier or has no source here."""
    # imported late: a running node does not need the linter
    from assent._device.policies.vacancies import roster_at, vacancies_in
    from policy.linting.profile import pitfalls

    try:
        has_backend = bool(read_config(datadir).chain)
    except ClusterError:  # a running node must take a tighter policy even while its config.yaml is invalid
        has_backend = True
    profile = profile_of(texts)
    for text in pitfalls(profile, has_backend=has_backend, has_only_electrum=has_only_electrum(datadir)):
        progress(PolicyPitfall(text))
    with suppress(ClusterError):  # a policy can be set before the roster
        for text, fix in vacancies_in(profile, roster_at(datadir)):
            progress(PolicyPitfall(f"warning: {text}; {fix}"))


def change_waits(change: ChangeShown) -> Waiting:
    """Return a Waiting error that tells the user why a policy change is not active yet, such as missing consents."""
    short_id = change.id[:16]
    missing = "; ".join(change.missing or ())
    text = f"the new policy is looser, so it waits as change {short_id}; still missing: {missing}"
    if change.end is not None and change.end.until_ms is not None:
        text += f"; it {'; '.join(end_lines(change.end))}"
    if change.missing_consents:
        text += f"; to consent, they run `assent approve {short_id}` on their own devices"
    return proposed(text)


def proposed(text: str) -> Waiting:
    """Return the outcome of a proposal that was made and now waits. It has the exit code of every wait."""
    waiting = Waiting(text, code="policy-change-pending")
    waiting.facts = {"is_proposed": True}
    return waiting


def simulate(datadir: DataDir, draft: Texts, wallet: str, unlock: Unlock) -> Simulated:
    """Replay past requests against a draft policy: the last 500 if the node is running, or all if it is stopped."""
    node = Node(datadir)
    return (
        node.simulate(draft, wallet)
        if node.is_running()
        else _simulate_from_records(datadir, draft, wallet, unlock)
    )


def _texts_at_running_node(node: Node, wallet: str) -> Texts | None:
    policy = policy_for(wallet, node.policies())
    if policy is None:
        return None
    base = policy.base or ""
    # Ask only if the profile can name a payee file.
    return (
        Texts(policy.text, base, node.payee_lists())
        if "file:" in policy.text + base
        else Texts(policy.text, base)
    )


def _stored_policies(datadir: DataDir) -> list[PolicyShown]:
    from cluster.admin.policy.policies import stored_policy_facts

    with opened(datadir, "node") as party:
        return [
            stored_policy_facts(record, None if wallet_id == NO_WALLET else wallet_id.hex()[:16])
            for wallet_id, record in active_policies(party).items()
        ]


def _stored_texts(datadir: DataDir, wallet: str) -> Texts | None:
    with opened(datadir, "node") as party:
        records = {wallet_id.hex(): record for wallet_id, record in active_policies(party).items()}
    record = records.get(wallet) or records.get(NO_WALLET.hex())
    return None if record is None else texts_of(record)


def set_at_stopped_node(
    datadir: DataDir, texts: Texts, wallet: str, unlock: Unlock, progress: Progress
) -> PolicySet:
    """Set the policy of a stopped node, unless the new profile is looser than the active one.

    Loosening needs a running node, which times the activation delay and notifies its peers.
    """
    # Imported late: most users of this module only read a policy.
    from assent._device.policies.endings import ended_at_stopped_node, warn_of_ends
    from cluster.admin.policy.policies import with_wallet_ids

    with opened(datadir, "node") as party:
        texts = _with_active_ids(map(texts_of, active_policies(party).values()), texts)
        ends = {} if wallet else ended_at_stopped_node(party, texts)
        warn_of_ends(ends, progress)
        party.keys(unlock(datadir))
        wallet_id = _stored_wallet_id(party, wallet)
        profiles = _stored_profiles(party, wallet_id, progress)
        replaces_invalid = not profiles.kept and profiles.next_version(wallet_id) > 1
        if wallet and not replaces_invalid:
            raise StateError(
                "--wallet needs a running node; start it with `assent run` and try again", code="not-running"
            )
        weighing = profiles.weigh(texts, wallet_id)
        if not weighing.first:
            with_wallet_ids(profiles, texts)  # raises for a new wallet, which only a running node can check
        direction = "first" if weighing.first else weighing.diff.direction.value
        changes = [] if weighing.first else Difference.all_of(weighing.diff)
        progress(PolicyCompared(direction, changes))
        if weighing.loosens:
            raise StateError(
                "this profile is looser, so the node must be running to start the cooldown and notify the others; "
                "start it with `assent run` and try again",
                code="not-running",
            )
        record = profiles.adopt(texts, wallet_id, at_ms=wall_ms(), policy_ms=wall_ms())
        party.append([note(record, wallet_id), *map(note, _settled_holds(party, wallet_id))])
    return PolicySet(
        record.digest.hex(), direction, changes, in_force=True, version=record.version, ended=tuple(ends)
    )


def _settled_holds(party: Party, wallet_id: bytes) -> list[HoldSettled]:
    """Return the records by which a new policy takes the place of those that this restored node lacks."""
    restored = RestoredHolds()
    for record in party.standing:
        restored.apply(read(record), record.wallet_id)
    return [HoldSettled(wall_ms(), missed.hold_id) for missed in restored.on(HoldKind.POLICY, wallet_id)]


def _stored_wallet_id(party: Party, name: str) -> bytes:
    if not name:
        return NO_WALLET
    for record in party.standing:
        entry = read(record)
        if isinstance(entry, WalletRecord) and decode(entry.charter, Charter).name == name:
            return record.wallet_id
    raise no_wallet(name)


def _stored_profiles(party: Party, wallet_id: bytes, progress: Progress) -> Profiles:
    """Load a stopped node's stored policy for `wallet_id`, for comparison with a new profile.

    If the stored policy is invalid, warn and return an empty set, so that any new profile is accepted. The
    owner needs this to fix a node that cannot start.
    """
    profiles = profiles_of(party.datadir.network)
    record = active_policies(party).get(wallet_id)
    if record is None:
        return profiles
    profiles.apply(record, wallet_id)
    try:
        profiles.settle()
    except ValueError as error:
        progress(StoredPolicyInvalid(str(error)))
        profiles = profiles_of(party.datadir.network)
        profiles.supersede(record)
    return profiles


def _simulate_from_records(datadir: DataDir, draft: Texts, wallet: str, unlock: Unlock) -> Simulated:
    from cluster.admin.policy.policy_tools import simulated
    from cluster.main.loading_node import node_of, policy_judge

    with opened(datadir, "node") as party, closing(Archive(party.store)) as archive:
        keys = party.keys(unlock(datadir))
        judge = policy_judge(party.need_roster(), party.part.identity, archive)
        machine = node_of(party, keys, judge, (), None, archive)
        return simulated(machine, judge, draft, wallet, lambda: party.records)
