"""Adds a payee to a node's own policy text or removes one, and finds the policy that a proposal concerns."""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterator, Sequence
from dataclasses import dataclass

from cluster.protocol.inputs.proposed_payees import list_item, scripts_of
from cluster.protocol.messages.changes.payees import ChangedPart, ProposedPayee
from cluster.protocol.payees.known_wallets import KnownWallets
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.carried_changes import WithEdits
from cluster.signer.judge.profiles import Profiles, Texts, texts_of
from policy.profile.named_wallets import NamedWallet
from policy.profile.payee_lists import PayeeLists
from policy.profile.profile import Profile
from policy.profile.values import Destinations

WithPayee = Callable[[str, str, str, str], str]
"""Returns a profile's text with an item and a comment added to the named list (`with_payee`)."""


@dataclass(frozen=True, slots=True)
class PolicyEditor:
    """The functions of `cluster.io.settings` that edit a policy's text. They need a YAML parser."""

    with_payee: WithPayee
    without_payee: Callable[[str, str, Callable[[str], bool]], str]
    without_scripts: Callable[[str, PayeeLists, str, Collection[bytes]], tuple[str, PayeeLists]]
    with_parts: Callable[[str, str, Sequence[ChangedPart]], tuple[str, str]]
    own_parts: Callable[[str, str, Sequence[ChangedPart]], list[ChangedPart]]
    with_edits: WithEdits


MAX_GROWN_BYTES = 200 * 1024
"""Proposals grow a profile and its base only this far, so that the owner can still announce a change to them."""


def place_of(wallet_id: bytes, places: Container[bytes], wallets: Collection[bytes]) -> bytes | None:
    """Return the id under which the policy is stored that a proposal for `wallet_id` changes, or None.

    `places` are the ids that have a policy. A proposal for one wallet never changes a policy that others share, and
    never gives that wallet its own.
    """
    if wallet_id in places:
        return wallet_id
    sharing = [other for other in wallets if other not in places]
    return NO_WALLET if NO_WALLET in places and sharing == [wallet_id] else None


def scripts_in(addresses: Sequence[str], profile: Profile) -> frozenset[bytes]:
    """Return the scripts of a proposal's addresses. Raise ValueError if a descriptor has too few."""
    return frozenset[bytes]().union(*(scripts_of(address, profile.network) for address in addresses))


def removed_scripts(addresses: Sequence[str], profile: Profile) -> frozenset[bytes]:
    """Return the scripts that a removal takes away. A list may have more of a descriptor than a proposal adds."""
    inherited = frozenset() if profile.base is None else removed_scripts(addresses, profile.base)
    ranges = (it for payees in profile.lists.values() for it in payees.ranges if it.descriptor in addresses)
    return scripts_in(addresses, profile).union(inherited, *(it.scripts for it in ranges))


def is_among(addresses: Sequence[str], profile: Profile, listed: Container[bytes]) -> bool:
    """Return True if all the scripts of a proposal's addresses are among those that a profile lists."""
    try:
        return all(script in listed for script in scripts_in(addresses, profile))
    except ValueError:
        return False


def is_payee(scripts: frozenset[bytes], profile: Profile) -> bool:
    """Return True if the `pays_only` of a tier names one of these scripts, also through a list."""
    is_inherited = profile.base is not None and is_payee(scripts, profile.base)
    return is_inherited or any(not scripts.isdisjoint(payees.scripts) for payees in _paid(profile))


def is_in_growing_list(scripts: frozenset[bytes], profile: Profile) -> bool:
    """Return True if a list of `change.payees` has one of these scripts."""
    is_inherited = profile.base is not None and is_in_growing_list(scripts, profile.base)
    lists = (payees for payees in profile.lists.values() if payees.grows)
    return is_inherited or any(not scripts.isdisjoint(payees.scripts) for payees in lists)


def _paid(profile: Profile) -> Iterator[Destinations]:
    for clause in (clause for tier in profile.tiers for clause in (*tier.clauses, *tier.limits)):
        if clause.key == "pays_only" and isinstance(clause.value, Destinations):
            yield clause.value


def paying_tiers(profile: Profile) -> list[str]:
    """Return the names of the tiers that use the list of `change.payees`."""
    inherited = [] if profile.base is None else paying_tiers(profile.base)
    return inherited + [
        tier.name
        for tier in profile.tiers
        if any(isinstance(it.value, Destinations) and it.value.grows for it in (*tier.clauses, *tier.limits))
    ]


def with_proposed(proposal: ProposedPayee, old: Texts, profiles: Profiles, with_payee: WithPayee) -> Texts:
    """Return a policy with the payee in each list of `change.payees`. Raise ValueError if it does not fit."""
    profile, wallets = profiles.read_whole(old), profiles.wallets
    base = old.base if profile.base is None else _grown(old.base, profile.base, proposal, with_payee, wallets)
    new = Texts(_grown(old.text, profile, proposal, with_payee, wallets), base, old.payees)
    if new != old and len(new) > MAX_GROWN_BYTES:
        raise ValueError("the policy is too large")
    # The edit works on text, so an unusual layout could make it miss the list or hit another.
    grown, scripts = profiles.read_whole(new), scripts_in(proposal.addresses, profile)
    for before, after in ((profile, grown), (profile.base, grown.base)):
        for name, payees in before.lists.items() if before and after else ():
            if after is None or after.lists[name].scripts != payees.scripts | (
                scripts if payees.grows else set()
            ):
                raise ValueError("the list cannot be edited")
    return new


def _grown(
    text: str, profile: Profile, proposal: ProposedPayee, with_payee: WithPayee, wallets: KnownWallets
) -> str:
    name = profile.change.payees
    for address in proposal.addresses if name in profile.lists else ():
        if not scripts_of(address, profile.network) <= profile.lists[name].scripts:
            wallet = NamedWallet.read(address)
            item = str(NamedWallet(wallet.id, wallets.name_of(wallet.id))) if wallet else list_item(address)
            text = with_payee(text, name, item, proposal.name)
    return text


def without_removed(
    addresses: Sequence[str], place: bytes, profiles: Profiles, editor: PolicyEditor, *, for_owner: bool
) -> Texts:
    """Return the active texts without a payee in the lists of `change.payees`. Raise ValueError if that fails.

    With `for_owner`, it also leaves the other lists that tiers pay. A list that the rescue pays stays as it is.
    """
    old, profile = texts_of(profiles.kept[place]), profiles.profile_for(place)
    assert profile is not None
    scripts = removed_scripts(addresses, profile)
    files = old.payees
    layers = [profile] if profile.base is None else [profile, profile.base]
    names = {name for layer in layers for name, payees in layer.lists.items() if payees.grows}
    if for_owner:
        names |= {word for layer in layers for payees in _paid(layer) for word in payees.words}
        names -= {word for layer in layers if layer.rescue is not None for word in layer.rescue.to.words}

    def is_removed(item: str) -> bool:
        return item in addresses or _stands_for(item, scripts, profile)

    texts = [old.text, old.base]
    for number, layer in enumerate(layers):
        for name in sorted(names.intersection(layer.lists)):
            text = editor.without_payee(texts[number], name, is_removed)
            texts[number], files = editor.without_scripts(text, files, name, scripts)
    new = Texts(texts[0], texts[1], files)
    # The edit works on text, so an unusual layout could make it hit another item.
    after = profiles.read_whole(new)
    if not profile.listed_scripts - scripts <= after.listed_scripts <= profile.listed_scripts:
        raise ValueError("the list cannot be edited")
    return new


def _stands_for(item: str, scripts: frozenset[bytes], profile: Profile) -> bool:
    try:
        return scripts_of(item, profile.network) <= scripts
    except ValueError:  # `own`, or a payee file
        return False
