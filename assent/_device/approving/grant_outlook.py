"""Work out whether a quorum can use a grant unattended, and what each device must still do. For display only."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from assent._client.signing.phones import known_phones
from assent._device.policies.policies import active_texts
from assent._device.policies.profile_files import profile_of
from assent.node import Coordinator, Node
from cluster.admin.control.replies import GrantShown
from cluster.admin.members.member_files import roster_store_of
from cluster.errors import ClusterError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.offline import OfflineAnswerReceived
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import channel_quorum
from cluster.protocol.wallets.charter import Charter
from policy.explaining.grant_demands import grant_demands
from policy.profile.profile import Profile
from policy.profile.wording import sats
from taproot import is_lightning_payee, offer_of

__all__ = ["GrantOutlook", "grant_outlooks", "outlook_of"]

DeviceKind = Literal["this", "phone", "air-gapped", "unknown"]

_STEPS = {
    "phone": "its share is locked, so you approve each payment in the app; to have it check and name the grant, "
    "enter the same terms under Settings > Limits > Add a grant",
    "air-gapped": "it cannot use a grant; each payment that it signs needs a bundle and your approval there",
    "unknown": "if it is a computer, make the same grant there and keep it running; "
    "a phone or an air-gapped signer needs you for each payment",
}


class GrantOutlook(Struct, frozen=True):
    """What payments under a grant still need: `steps` on the other devices, and the `demands` of this node's tiers.

    `needs_person` is True if every quorum has a phone or an air-gapped signer. False promises nothing, because a
    node does not know the others' grants.
    """

    needs_person: bool
    summary: str
    steps: dict[str, str]
    demands: tuple[str, ...]


def outlook_of(
    kinds: Mapping[str, DeviceKind], needed: int, required: Collection[str], demands: Sequence[str] = ()
) -> GrantOutlook:
    """Return the outlook if `needed` of the nodes in `kinds` must sign, among them the `required` ones."""
    possible = [name for name, kind in kinds.items() if kind in {"this", "unknown"}]
    obstacle = ""
    if attended := [name for name in required if name not in possible]:
        obstacle = f"{attended[0]} must sign, and never does so without you"
    elif len(possible) < needed:
        obstacle = f"{needed} nodes must sign, and only {' and '.join(possible)} can do so without you"
    among = f", including {' and '.join(required)}" if required else ""
    summary = (
        f"no quorum can use this grant unattended: {obstacle}"
        if obstacle
        else f"this grant counts only here; a payment is unattended only if {needed} of the nodes sign unasked{among}"
    )
    steps = {name: _STEPS[kind] for name, kind in kinds.items() if kind != "this"}
    return GrantOutlook(bool(obstacle), summary, steps, tuple(demands))


def grant_outlooks(datadir: DataDir, grants: Sequence[GrantShown]) -> dict[str, GrantOutlook]:
    """Return, by id, the outlook of each of a running or stopped node's `grants` that can still cover a payment."""
    if not (usable := [grant for grant in grants if _most_sats(grant)]):
        return {}
    roster_store, outlooks = _roster_store(datadir), {}
    roster = roster_store.roster
    known: dict[str, DeviceKind] = dict.fromkeys(known_phones(datadir), "phone")
    known.update(dict.fromkeys(_air_gapped(datadir.beside("coordinator"), roster), "air-gapped"))
    known[roster.name_of(roster_store.me)] = "this"
    for charter in roster_store.current_charters():
        nodes = [node for member in charter.members if (node := roster.node(member.identity))]
        kinds = {node.name: known.get(node.name, "unknown") for node in nodes}
        profile = _profile(datadir, charter)
        for grant in (grant for grant in usable if grant.wallet == charter.name):
            payee = bytes.fromhex(grant.script)
            required = [node.name for node in nodes if node.role == grant.must_sign]
            demands = [demand.describe() for demand in grant_demands(profile, payee, _most_sats(grant))]
            outlooks[grant.id] = outlook_of(kinds, _nodes_needed(charter, payee), required, demands)
            if offer_of(payee) and not outlooks[grant.id].needs_person:
                outlooks[grant.id] = replace(outlooks[grant.id], summary=_total(grant, charter), steps={})
    return outlooks


def _total(grant: GrantShown, charter: Charter) -> str:
    total = f"{sats(grant.sum_sats)} in all, fees included"
    if channel_quorum(charter) == charter.n:
        return (
            f"every payment needs this member, so this grant pays at most {total}; "
            "another member needs it too only if its policy would ask"
        )
    return f"the others can pay without this member, so the limit of {total}, holds once every member has this grant"


def _nodes_needed(charter: Charter, payee: bytes) -> int:
    outside_keys = sum(index >= charter.n for index in charter.cosigners)
    return max(charter.t - outside_keys, channel_quorum(charter) if is_lightning_payee(payee) else 1)


def _most_sats(grant: GrantShown) -> int:
    if grant.expired or (grant.here is not None and not grant.here.left_payments):
        return 0
    return grant.sum_sats if grant.here is None else grant.here.left_sats


def _roster_store(datadir: DataDir) -> RosterStore:
    if (node := Node(datadir)).is_running():
        return roster_store_of(node.export_members())
    with opened(datadir, "node") as party:
        roster_store = RosterStore.of(party.standing, party.part.identity)
    assert roster_store is not None  # a node with a grant has a roster
    return roster_store


def _profile(datadir: DataDir, charter: Charter) -> Profile | None:
    wallet = charter.name if Node(datadir).is_running() else charter.wallet_id.hex()
    try:
        return profile_of(active_texts(datadir, wallet))
    except StateError as error:
        if error.code != "no-policy":
            raise
        return None


def _air_gapped(coordinator: DataDir, roster: Roster) -> Sequence[str]:
    """Return the nodes whose bundles the coordinator on this device has imported. Only it knows them."""
    if not exists(coordinator.database):
        return ()
    with suppress(ClusterError):
        return Coordinator(coordinator).status().air_gapped or ()
    with suppress(ClusterError), opened(coordinator, "coordinator") as party:
        entries = (read(record) for record in party.standing if record.kind == "offline-heard")
        keys = {entry.node for entry in entries if isinstance(entry, OfflineAnswerReceived)}
        return [node.name for node in roster.nodes if node.identity in keys]
    return ()
