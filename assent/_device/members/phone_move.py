"""Moves a member from one phone to another, as from the web page to the Android app: its policy, and what remains.

The inviter has only the digest of a policy that was edited on the phone. The old phone and the other approvers
compare the successor's digest with it, so the inviter cannot give another policy unnoticed.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from assent._device.members.starting_policies import Choice, PolicySource
from cluster.features.pairing.protocol.admission.policies import Policies
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import NodeEntry
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import resharing_obstacle
from cluster.signer.judge.profiles import Texts

__all__ = ["PERSON_MOVES", "old_share_warnings", "policy_for_move"]

PERSON_MOVES = (
    "{name} holds no share and no policy, so no coins need to move. If that phone used the web page, the page's host "
    "may know its key, which can approve as {name} until this change counts in every wallet"
)

_ENTER_AGAIN = (
    "the new phone does NOT get exactly the policy of the old {name} for {wallets}. To keep that, copy its "
    "text from Settings, Limits, Advanced on the old phone. Either stop here and give it with --policy FILE, which is "
    "compared with the old phone's digest, or paste it there on the new phone later; a stricter policy then holds at "
    "once, and a looser one after the cooldown"
)

_HOST_KNOWS = (
    "if the old {name} used the web page, that page's host may know its share. An old share counts until the coins "
    "move, whatever new shares are dealt"
)


def policy_for_move(
    source: PolicySource, roster_store: RosterStore, name: str, old: NodeEntry, given: Texts | None
) -> Choice:
    """Return the policies of the phone that succeeds a working one, and say whether they are exactly the old ones."""
    choice, noted = source.choose(name, old, given), source.noted_digests_of(old)
    at_hand = {policy.digest: policy for policy in choice.policies}
    is_wanted = given is None or choice.policies[0].digest in dict(noted).values()
    if given is not None and is_wanted:
        # The file may be any one of several policies, and the others may be known without it.
        at_hand = {policy.digest: policy for policy in source.choose(name, old).policies} | at_hand
    is_exact = bool(noted) and is_wanted and all(digest in at_hand for _, digest in noted)
    policies = choice.policies
    if is_exact:
        policies = tuple(replace(at_hand[digest], wallet_id=wallet_id) for wallet_id, digest in noted)
    if differing := _differing(policies, source, roster_store, old):
        advice = _ENTER_AGAIN.format(name=old.name, wallets=", ".join(differing))
        return Choice(choice.policies, choice.origin, (*choice.warnings, advice))
    if not is_exact and (noted or not source.digests_of(old)):
        return choice
    # With a file, the warnings say that the old policy is unknown or withheld, which its digest has disproved.
    warnings = choice.warnings if given is None else ()
    if not noted:  # the old phone's note has not reached this node
        return Choice(policies, f"the policy that the old {old.name} reports for its wallets", warnings)
    return Choice(policies, f"exactly the policy of the old {old.name}", warnings)


def _differing(
    policies: Policies, source: PolicySource, roster_store: RosterStore, old: NodeEntry
) -> list[str]:
    """Return the wallets, also future ones, in which `policies` are not the old phone's."""
    digests = {policy.wallet_id: policy.digest for policy in policies}
    default, reported = digests.get(NO_WALLET, b""), source.digests_of(old)
    differing = [
        f"wallet {charter.name}"
        for charter in _held(roster_store, old)
        if not is_channel_wallet(charter)
        and reported.get(charter.name) != digests.get(charter.wallet_id, default).hex()
    ]
    if dict(source.noted_digests_of(old)).get(NO_WALLET, default) != default:
        differing.append("new wallets")
    return differing


def old_share_warnings(roster_store: RosterStore, old: NodeEntry) -> Iterator[str]:
    """Yield what the share of a phone that leaves the web page is still worth, and what ends that in each wallet."""
    held = _held(roster_store, old)
    if held:
        yield _HOST_KNOWS.format(name=old.name)
    for charter in held:
        yield f"  wallet {charter.name}: {_remedy(charter, old.name)}"
    for charter in roster_store.current_charters():
        if is_channel_wallet(charter) and charter not in held:
            yield f"  wallet {charter.name}: the old {old.name} has no share of these channels, so they can stay"


def _held(roster_store: RosterStore, node: NodeEntry) -> list[Charter]:
    return [charter for charter in roster_store.current_charters() if charter.participants([node.identity])]


def _remedy(charter: Charter, name: str) -> str:
    if is_channel_wallet(charter):
        return "channels cannot move; close them with `assent channel close`, and pay their coins to a new wallet"
    command = f"`assent wallet move --wallet {charter.name}`"
    if resharing_obstacle(charter):
        return (
            f"the new phone gets NO share, so keep the old {name}, which may have to sign, until {command} has moved "
            "the coins"
        )
    return f"once the change is done, move the coins with {command}"
