"""Chooses the policies with which a new node starts, and says where they come from.

A node hears only the digests of its peers' policies, so a predecessor's is known only if some text at hand has that
digest: a ready policy, one of this node's, one from a policy change that this node has heard, or a channel wallet's
first policy made from one of those. The predecessor may be a thief's, so its ready policy passes to its successor
only if it is no looser than the notes of the nodes that stay.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from itertools import product

from msgspec.structs import replace

from assent._device.members.noted_set_up import NotedSetUp
from assent._device.members.sent_policies import own_policies, profile_in
from assent._device.policies.differences import difference_lines
from assent._device.policies.noted import notes_of_node
from assent._device.policies.ready import built_in_policy_texts
from assent.node import Node
from cluster.admin.control.pending import Difference
from cluster.errors import ClusterError, UsageError
from cluster.features.channels.signer.setup.policy import first_channel_texts
from cluster.features.pairing.newcomer_policies import noted_digests
from cluster.features.pairing.protocol.admission.policies import Policies, StartingPolicy
from cluster.features.pairing.protocol.set_ups import (
    SPARE,
    every_ready_text,
    is_plain_address,
    ready_policy,
)
from cluster.features.pairing.protocol.tiers import TIERS, Tiers, tiers_in, with_tiers
from cluster.features.pairing.ready_policies import address_of, with_noted_figures, with_payees
from cluster.features.pairing.signer import starting_policy
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import NodeEntry
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.signer.judge.profiles import Profiles, Texts
from policy.comparing.diff import Direction, compare
from policy.linting.offline import offline

__all__ = ["Choice", "PolicySource"]

_ByWallet = dict[bytes, StartingPolicy]

_FOR_NEWCOMERS = {
    "solo": "solo",
    TIERS: TIERS,
    "couple": "couple-spare",
    "couple-spare": "couple-spare",
    "company": "company",
}
"""The ready policy of a further node, by the ready policy of its inviter. A spare's does not show the set-up."""

_NOT_HEARD = (
    "the old {name} has not reported its policy since this node started, so its successor gets the one that the "
    "set-up has for it; if you made the policy of {name} stricter, stop here and give that with --policy FILE"
)

_NOT_PASSED_ON = (
    "the successor does NOT get the policy that the old {name} reported, because that {departure}"
)

_PASSED_ON = (
    "the policy that the old {name} reported {departure}; if a thief may have set it, give --policy FILE"
)

_STOPS_ASKING = (
    "the old {name} asked its owner before every payment, and a computer signs what its policy approves WITHOUT "
    "asking; to keep that, put `always_ask: true` in the successor's config.yaml before its share arrives"
)


@dataclass(frozen=True, slots=True)
class Choice:
    """A new node's policies, what they are, and what the inviter must know about them."""

    policies: Policies
    origin: str
    warnings: tuple[str, ...] = ()


class PolicySource:
    """The policies that an inviter knows. `node` is its running node, or None on an approver's device.

    `working` has the predecessors that are still with their owners. Amounts that only such a node has pass on,
    unless they are looser than the others'.
    """

    def __init__(
        self,
        node: Node | None,
        roster_store: RosterStore,
        *,
        is_air_gapped: bool = False,
        is_computer: bool = False,
        working: Container[bytes] = (),
    ) -> None:
        self._working = working
        self._is_air_gapped, self._is_computer = is_air_gapped, is_computer
        self._node, self._roster_store, self._network = node, roster_store, roster_store.roster.network
        self._channel_wallets = {
            c.wallet_id: c for c in roster_store.current_charters() if is_channel_wallet(c)
        }
        own = () if node is None else own_policies(node, roster_store)
        self._own = tuple(policy for policy in own if policy.wallet_id not in self._channel_wallets)
        self._own_for_channels = tuple(policy for policy in own if policy.wallet_id in self._channel_wallets)
        self._me = roster_store.roster.name_of(roster_store.me)
        self._notes = {} if node is None else notes_of_node(node, roster_store)
        self._set_up = NotedSetUp(
            roster_store, next(map(profile_in, self._own), None), self._notes, is_air_gapped=is_air_gapped
        )

    def choose(self, name: str, predecessor: NodeEntry | None, given: Texts | None = None) -> Choice:
        """Return the policies of the new node `name`. Raise UsageError if none is known or `given`.

        The default policy is an ordinary wallet's, and `given` replaces only that.
        """
        known, unknown = self._of_peer(predecessor) if predecessor else ({}, [])
        if predecessor is None:
            return self._choose(name, None, given, known, unknown)
        own = {policy.wallet_id: policy for policy in self._own}
        refused, warnings = self._refused(predecessor, known, own)
        trusted = {key: policy for key, policy in known.items() if key not in refused}
        stand_ins = {} if self._set_up.own_kind == SPARE else own
        trusted |= {
            key: starting_policy(_texts(own[key], name), self._network) for key in refused if key in stand_ins
        }
        if given is None and _most_common(self._ordinary(known)) in refused.values():
            choice = self._for_newcomer(name, predecessor, is_spare=self._set_up.is_spare(predecessor))
            choice = Choice(
                _merged(choice.policies, self._for_channels(predecessor) | trusted), choice.origin
            )
        else:
            choice = self._choose(name, predecessor, given, trusted, unknown)
        new = {policy.wallet_id: policy for policy in choice.policies}
        for key, policy in refused.items():
            warnings += _looser(new.get(key, choice.policies[0]), [policy], predecessor.name)
        old = self._notes.get(predecessor.identity)
        if old and self._is_computer and old.device in {Device.PHONE, Device.ASKING}:
            warnings.append(_STOPS_ASKING.format(name=old.name))
        return Choice(choice.policies, choice.origin, tuple(dict.fromkeys((*choice.warnings, *warnings))))

    def _refused(self, old: NodeEntry, known: _ByWallet, own: _ByWallet) -> tuple[_ByWallet, list[str]]:
        """Return the reported policies that must not pass to a successor, and the warnings about all of them."""
        refused, warnings = {}, []
        for key in (key for key in known if key not in self._channel_wallets):
            mine = own.get(key) or own.get(NO_WALLET)
            reported = self._set_up.judged(
                profile_in(known[key]), old, None if mine is None else profile_in(mine)
            )
            wording = _NOT_PASSED_ON if reported.is_replaceable else _PASSED_ON
            warnings += [wording.format(name=old.name, departure=text) for text in reported.looser]
            if reported.is_replaceable and reported.looser:
                refused[key] = known[key]
        return refused, warnings

    def _choose(
        self,
        name: str,
        predecessor: NodeEntry | None,
        given: Texts | None,
        known: _ByWallet,
        unknown: Sequence[str],
    ) -> Choice:
        default, kept = _most_common(self._ordinary(known)), known
        if given is not None:
            file = starting_policy(given, self._network)
            choice, kept = (
                Choice((file,), "the policy from --policy"),
                self._kept_beside(file, known, default),
            )
        elif predecessor is not None and default is not None and self._are_for_channels(unknown):
            return self._inherited(predecessor, default, known, unknown)
        elif predecessor is not None and (is_spare := self._is_unheard_spare(predecessor)) is not None:
            choice = self._for_newcomer(name, predecessor, is_spare=is_spare)
            policies = _merged(choice.policies, self._for_channels(predecessor))
            return Choice(policies, choice.origin, (_NOT_HEARD.format(name=predecessor.name),))
        else:
            choice = self._for_newcomer(name, predecessor)
        copied = self._for_channels(predecessor)
        if profile_in(choice.policies[0]).channel_rules:  # it can serve the channel wallets too
            copied = {key: own for key, own in copied.items() if given is None and own.wallet_id == key}
        policies = _merged(choice.policies, copied | kept)
        if predecessor is None:
            return Choice(policies, choice.origin)
        replaced = (policy for key, policy in known.items() if key not in kept)
        warnings = list(_looser(policies[0], replaced, predecessor.name))
        if unknown or not known:
            scope = f" for wallet {', '.join(unknown)}" if known else ""
            advice = "" if given else "; if you have its file, give it with --policy"
            warnings.append(
                f"the policy of the old {predecessor.name}{scope} is not known here, or its payee files are not. "
                f"Its successor gets {choice.origin} instead, which MAY BE LOOSER{advice}"
            )
        return Choice(policies, choice.origin, tuple(warnings))

    def _are_for_channels(self, names: Iterable[str]) -> bool:
        return {charter.name for charter in self._channel_wallets.values()}.issuperset(names)

    def _inherited(
        self, old: NodeEntry, default: StartingPolicy, known: _ByWallet, unknown: Sequence[str]
    ) -> Choice:
        """Return a predecessor's policies. For the `unknown` channel wallets, this node's stand in."""
        others = {key: policy for key, policy in known.items() if policy != default}
        copied = {key: policy for key, policy in self._for_channels(old).items() if key not in known}
        instead = f"a copy of {self._me}'s" if copied else "the default policy"
        warning = (
            f"the policy of the old {old.name} for wallet {', '.join(unknown)} is not known here. "
            f"There its successor gets {instead} instead, which MAY BE LOOSER"
        )
        policies = _merged((default,), copied | others)
        return Choice(policies, f"the policy of the old {old.name}", (warning,) if unknown else ())

    def _ordinary(self, by_wallet: _ByWallet) -> Policies:
        return tuple(policy for key, policy in by_wallet.items() if key not in self._channel_wallets)

    def _kept_beside(
        self, file: StartingPolicy, known: _ByWallet, default: StartingPolicy | None
    ) -> _ByWallet:
        """Return the predecessor's policies that a file does not replace, if the new node can enforce them."""
        uncovered = () if profile_in(file).channel_rules else self._channel_wallets
        return {
            key: policy
            for key, policy in known.items()
            if (policy != default or key in uncovered)
            and not (self._is_air_gapped and any(offline(profile_in(policy))))
        }

    def _for_channels(self, predecessor: NodeEntry | None) -> _ByWallet:
        """Return this node's policies for the channel wallets that the new node can come to hold."""
        if self._is_air_gapped or not self._own:
            return {}
        own = {policy.wallet_id: policy for policy in self._own_for_channels}
        return {
            key: policy
            for key, charter in self._channel_wallets.items()
            if (predecessor is None or charter.participants([predecessor.identity]))
            and profile_in(policy := own.get(key, self._own[0])).channel_rules
        }

    def digests_of(self, peer: NodeEntry) -> Mapping[str, str]:
        """Return the digests of a peer's policies by wallet name, from its last heartbeat or else from its note."""
        peers = () if self._node is None else self._node.status().heads.peers
        heard = next((shown.policies or {} for shown in peers if shown.name == peer.name), {})
        note = self._notes.get(peer.identity)
        if heard or note is None or note.policy is None:
            return heard
        own = dict(note.own_policies)
        return {
            c.name: own.get(c.wallet_id, note.policy.digest).hex()
            for c in self._roster_store.current_charters()
        }

    def noted_digests_of(self, peer: NodeEntry) -> list[tuple[bytes, bytes]]:
        """Return the wallet ids and digests of the policies in a peer's note, the default first, or [] without one."""
        note = self._notes.get(peer.identity)
        return [] if note is None else noted_digests(note, peer.identity, self._roster_store)

    def _is_unheard_spare(self, peer: NodeEntry) -> bool | None:
        """Return whether a peer that has reported no policy is a ready set-up's spare, or None if nothing shows it.

        Of three or more first nodes one is the spare, so the others' policies tell.
        """
        if self.digests_of(peer) or self._own_kind is None:
            return None
        roles = {node.role for node in self._roster_store.history.first.nodes}
        if self._own_kind != "solo" or len(roles) == 2 or peer.role not in roles:
            return False
        others = (node for node in self._roster_store.roster.nodes if node.role in roles - {peer.role})
        kinds = [self._kind_at(node) for node in others]
        if SPARE in kinds:
            return False
        return True if kinds == ["solo"] * (len(roles) - 1) else None

    def _kind_at(self, node: NodeEntry) -> str | None:
        """Return the name of the ready policy that this node or a peer has for all its wallets, or None."""
        policies = (
            self._own if node.identity == self._roster_store.me else self._ordinary(self._of_peer(node)[0])
        )
        digests = {policy.digest for policy in policies}
        ready = self._ready(node.name) if len(digests) == 1 else ()
        return next((kind for kind, text in ready if self._digest_of(text) in digests), None)

    def _digest_of(self, text: str) -> bytes | None:
        with suppress(ValueError, ClusterError):
            return starting_policy(Texts(text), self._network).digest
        return None

    def _of_peer(self, peer: NodeEntry) -> tuple[dict[bytes, StartingPolicy], list[str]]:
        """Return a peer's known policies by wallet id, and the names of its wallets whose policy is unknown."""
        digests = self.digests_of(peer)
        texts: dict[str, StartingPolicy] = {}
        for policy in self._candidates(peer) if digests else ():
            texts.setdefault(policy.digest.hex(), policy)
        for policy in self._first_for_channels({texts[each] for each in digests.values() if each in texts}):
            texts.setdefault(policy.digest.hex(), policy)
        held = [c for c in self._roster_store.current_charters() if c.participants([peer.identity])]
        known = {c.wallet_id: texts[digests[c.name]] for c in held if digests.get(c.name) in texts}
        return known, [charter.name for charter in held if charter.wallet_id not in known]

    def _first_for_channels(self, policies: Iterable[StartingPolicy]) -> Iterator[StartingPolicy]:
        """Yield the first policies that a node with one of `policies` gave its channel wallets."""
        rules = (profile_in(own).channel_rules for own in self._own_for_channels)
        dealers = {tuple(name for name, _ in each.dealers) for layers in rules for each in layers}
        named = {wallet for own in self._own_for_channels for wallet in profile_in(own).named_wallets}
        for policy, names, savings in product(policies, dealers, (None, *sorted(named))):
            with suppress(ValueError, ClusterError):
                profiles = Profiles(profile_of_texts, self._network)
                profiles.adopt(_texts(policy, ""), NO_WALLET, at_ms=0, policy_ms=0)
                if (texts := first_channel_texts(profiles, self._network, names, None, savings)) is not None:
                    yield starting_policy(texts, self._network)

    def _candidates(self, peer: NodeEntry) -> Iterator[StartingPolicy]:
        """Yield the policies that a peer may have, the ready ones first. Different texts can have one digest."""
        ready = (Texts(text) for _, text in self._ready(peer.name))
        own = (
            _texts(policy, name) for policy in self._own + self._own_for_channels for name in ("", peer.name)
        )
        by_node = self._set_up.claimed if peer.identity in self._working else self._set_up.ready
        noted = (Texts(it.text) for it in [by_node.get(peer.identity)] if it is not None)
        for texts in dict.fromkeys((*ready, *own, *self._heard(peer.name), *noted)):
            with suppress(ValueError, ClusterError):
                yield starting_policy(texts, self._network)

    def _heard(self, name: str) -> Iterator[Texts]:
        node = self._node
        for change in () if node is None else node.changes():
            if node is not None and change.node == name:
                texts, payees = node.change_texts(change.id), node.payee_lists()
                yield Texts(texts.text, texts.base, payees)
                yield Texts(texts.old_text, texts.old_base, payees)

    def _ready(self, name: str) -> Iterator[tuple[str, str]]:
        """Yield the name and text of each ready policy that a node called `name` may have been given."""
        profiles = every_ready_text(with_tiers(built_in_policy_texts(), self._tiers))
        rosters, rescues = (self._roster_store.history.first, self._roster_store.roster), (self._rescue, "")
        for (kind, text), roster, rescue in product(profiles, rosters, rescues):
            yield kind, ready_policy(text, name, roster, rescue, self._partners)

    def _for_newcomer(self, name: str, predecessor: NodeEntry | None, *, is_spare: bool = False) -> Choice:
        if not self._own:
            raise UsageError(
                "this device has no policy to pass on; give the new node's with --policy FILE, or run this on a node",
                code="no-policy",
            )
        kind = self._own_kind
        if kind is None and is_spare and not self._tiers:  # this node's own policy is an everyday device's
            kind = "couple-spare" if self._set_up.own_kind.startswith("couple") else SPARE
        if kind is None and self._set_up.own_kind == SPARE and not self._is_air_gapped:
            raise UsageError(
                "this spare cannot tell from the nodes' notes which policy an everyday device needs; give the new "
                "node's policy with --policy FILE, or run this on an everyday device",
                code="no-policy",
            )
        if (self._is_air_gapped and kind != "couple-spare") or (is_spare and kind == "solo"):  # as at set-up
            kind = SPARE
        if (
            TIERS in {kind, self._set_up.own_kind}
            and self._tiers
            and predecessor
            and predecessor.role == self._tiers.signer
        ):
            kind = SPARE
        if kind is None:
            copies = (starting_policy(_texts(own, name), self._network, own.wallet_id) for own in self._own)
            return Choice(tuple(copies), f"a copy of {self._me}'s policy")
        if kind == "couple-spare" and predecessor is not None and predecessor.role in self._partners:
            kind = "couple"
        profiles = with_tiers(built_in_policy_texts(), self._tiers)
        text = ready_policy(profiles[kind], name, self._roster_store.roster, self._rescue, self._partners)
        if self._set_up.own_kind == SPARE:
            text = with_noted_figures(text, self._set_up.figures(kind))
            text = with_payees(text, self._set_up.payees, self._network)
        return Choice((starting_policy(Texts(text), self._network),), f"the ready policy `{kind}`")

    @cached_property
    def _own_kind(self) -> str | None:
        """The ready policy for a further node, if this node has a ready one."""
        me = self._roster_store.history.nodes.get(self._roster_store.me)
        if len(self._own) == 1 and self._set_up.own_kind == SPARE:
            return self._set_up.kind
        return _FOR_NEWCOMERS.get(self._kind_at(me) or "") if me and len(self._own) == 1 else None

    @cached_property
    def _tiers(self) -> Tiers | None:
        own = tiers_in(*map(profile_in, self._own[:1]))
        return own or (self._set_up.tiers if self._set_up.own_kind == SPARE else None)

    @cached_property
    def _rescue(self) -> str:
        scripts = sorted(profile_in(self._own[0]).rescue_scripts) if self._own else []
        return next(filter(is_plain_address, (address_of(script, self._network) for script in scripts)), "")

    @cached_property
    def _partners(self) -> list[str]:
        return list(profile_in(self._own[0]).change.nodes) if self._own else []


def _texts(policy: StartingPolicy, name: str) -> Texts:
    """Return a policy's texts, under another name unless that is ""."""
    text = re.sub(r"(?m)^name: .*", f'name: "{name}"', policy.text, count=1) if name else policy.text
    return Texts(text, policy.base, policy.payees)


def _most_common(policies: Policies) -> StartingPolicy | None:
    """Return the most common policy, and one with a `channels` section only if all have one."""
    return max(policies, key=lambda p: (not profile_in(p).channel_rules, policies.count(p)), default=None)


def _merged(policies: Policies, by_wallet: _ByWallet) -> Policies:
    """Return `policies`, with those of `by_wallet` as their wallets' own."""
    own = {key: replace(policy, wallet_id=key) for key, policy in by_wallet.items()}
    return tuple(({policy.wallet_id: policy for policy in policies} | own).values())


def _looser(new: StartingPolicy, earlier: Iterable[StartingPolicy], name: str) -> Iterator[str]:
    for old in dict.fromkeys(earlier):
        diff = compare(profile_in(old), profile_in(new))
        if diff.direction in {Direction.LOOSER, Direction.BOTH}:
            rows = difference_lines(diff.direction.value, Difference.all_of(diff))[1:]
            yield "\n".join([f"this policy is LOOSER than that of the old {name}:", *rows])
