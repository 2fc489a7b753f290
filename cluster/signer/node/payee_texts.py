"""Adds a proposed payee to a node's own policy text, and finds the policy that a proposal concerns."""

from __future__ import annotations

from collections.abc import Callable, Collection

from cluster.protocol.inputs.proposed_payees import list_item, scripts_of
from cluster.protocol.messages.payees import PayeeProposal
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.profiles import Profiles, Texts, texts_of
from policy.profile.profile import Profile
from policy.profile.values import Destinations

WithPayee = Callable[[str, str, str, str], str]
"""Returns a profile's text with an item and a comment added to the named list (`with_payee`)."""

MAX_GROWN_BYTES = 200 * 1024
"""Proposals grow a profile and its base only this far, so that the owner can still announce a change to them."""


def place_of(wallet_id: bytes, profiles: Profiles, wallets: Collection[bytes]) -> bytes | None:
    """Return the id under which the policy is stored that a proposal for `wallet_id` changes, or None.

    A proposal for one wallet never changes a policy that others share, and never gives that wallet its own.
    """
    if wallet_id in profiles.kept:
        return wallet_id
    sharing = [other for other in wallets if profiles.place(other) == NO_WALLET]
    return NO_WALLET if sharing == [wallet_id] else None


def scripts_in(proposal: PayeeProposal, profile: Profile) -> frozenset[bytes]:
    """Return the scripts that a proposal adds. Raise ValueError if a descriptor has too few."""
    return frozenset[bytes]().union(*(scripts_of(address, profile.network) for address in proposal.addresses))


def is_among(proposal: PayeeProposal, profile: Profile, listed: frozenset[bytes]) -> bool:
    """Return True if all the scripts that a proposal adds are among those that a profile lists."""
    try:
        return scripts_in(proposal, profile) <= listed
    except ValueError:
        return False


def paying_tiers(profile: Profile) -> list[str]:
    """Return the names of the tiers that use the list of `change.payees`."""
    inherited = [] if profile.base is None else paying_tiers(profile.base)
    return inherited + [
        tier.name
        for tier in profile.tiers
        if any(isinstance(it.value, Destinations) and it.value.grows for it in (*tier.clauses, *tier.limits))
    ]


def with_proposed(proposal: PayeeProposal, place: bytes, profiles: Profiles, with_payee: WithPayee) -> Texts:
    """Return the active texts with the payee in each list of `change.payees`. Raise ValueError if it does not fit."""
    old, profile = texts_of(profiles.kept[place]), profiles.profile_for(place)
    assert profile is not None
    base = old.base if profile.base is None else _grown(old.base, profile.base, proposal, with_payee)
    new = Texts(_grown(old.text, profile, proposal, with_payee), base, old.payees)
    if new != old and len(new) > MAX_GROWN_BYTES:
        raise ValueError("the policy is too large")
    # The edit works on text, so an unusual layout could make it miss the list or hit another.
    grown, scripts = profiles.read_whole(new), scripts_in(proposal, profile)
    for before, after in ((profile, grown), (profile.base, grown.base)):
        for name, payees in before.lists.items() if before and after else ():
            if after is None or after.lists[name].scripts != payees.scripts | (
                scripts if payees.grows else set()
            ):
                raise ValueError("the list cannot be edited")
    return new


def _grown(text: str, profile: Profile, proposal: PayeeProposal, with_payee: WithPayee) -> str:
    name = profile.change.payees
    for address in proposal.addresses if name in profile.lists else ():
        if not scripts_of(address, profile.network) <= profile.lists[name].scripts:
            text = with_payee(text, name, list_item(address), proposal.name)
    return text
