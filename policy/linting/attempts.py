"""Finds out whether the parties that are left get a sample payment signed, by asking each node's real judge.

Everybody who is left approves, the budgets are unused, and the coins are old.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import combinations

from msgspec import structs

from policy.exposure.answers import Member, facts_for, old_coins
from policy.exposure.circumstances import Circumstance, moments_of
from policy.exposure.places import Place, clauses_of, layers
from policy.judging.facts import AgeFacts, Facts, OwnerSaid, PersonSaid, WalletFacts, WayFacts
from policy.judging.grants import Grant
from policy.judging.judge import judge
from policy.linting.membership import Client, Membership, Signer
from policy.profile.profile import Profile
from policy.profile.values import Words
from policy.quorum import NO_DEMANDS, Conditions, Seat
from policy.verdict import Judgement, Outcome
from taproot import Network

LONGEST_REQUEST_MS = 7 * 24 * 3_600_000
"""The longest life of a request. A delay of this length never ends."""


@dataclass(frozen=True, slots=True)
class Sample:
    """A payment to try. A rescue is tried on a frozen wallet, where no other rule can let it through."""

    place: Place
    sats: int
    is_rescue: bool = False


@dataclass(frozen=True, slots=True)
class Attempt:
    """The delay after which a sample is signed. If it never is, `delay_ms` is None and `why` has the reason."""

    delay_ms: int | None
    why: str = ""


@dataclass(frozen=True, slots=True)
class _Request:
    sample: Sample
    client: Client
    intent_by: str
    now_ms: int
    waited_ms: int


class Survivors:
    """The parties of a wallet that are not `absent`.

    The nodes in `changed` have a new policy, and those in `assumed` an unknown one; both sign anything. Any other
    node whose policy is unknown signs nothing.
    """

    def __init__(
        self,
        membership: Membership,
        absent: Collection[str],
        now_ms: int,
        *,
        changed: Collection[str] = (),
        assumed: Collection[str] = (),
    ) -> None:
        self._membership, self._changed, self._assumed = membership, changed, assumed
        self._nodes = tuple(node for node in membership.nodes if node.name not in absent)
        self._people = tuple(person for person in membership.people if person.name not in absent)
        self._outsiders = tuple(name for name in membership.outsiders if name not in absent)
        self._clients = membership.clients_without(absent)
        self._moments = tuple(moments_of(membership.profiles, now_ms))
        self._wallet = wallet_facts(membership)
        self._members = {n.name: Member.of(n.role, n.profile) for n in self._nodes if n.profile is not None}

    def attempt(self, sample: Sample) -> Attempt:
        """Return the shortest delay after which some client's request for `sample` is signed."""
        left, needed = len(self._nodes) + len(self._outsiders), self._membership.threshold
        if left < needed:
            return Attempt(None, f"{needed} signers are needed, and only {left} would be left")
        closest: tuple[tuple[int, int], _Request] | None = None
        for request in self._requests(sample):
            willing = self._willing(request)
            if self._has_quorum(willing):
                return Attempt(request.waited_ms)
            if closest is None or (len(willing), request.waited_ms) > closest[0]:
                closest = (len(willing), request.waited_ms), request
        return Attempt(
            None, self._why_not(closest[1]) if closest else "no client is left to request a payment"
        )

    def _requests(self, sample: Sample) -> Iterator[_Request]:
        """Yield the ways to request `sample`, shortest delay first. A node may request a rescue itself."""
        profiles = self._membership.profiles
        nodes = [Client(node.name) for node in self._nodes if sample.is_rescue]
        named = {name for profile in profiles for name in named_clients(profile)}
        unlike = {(c.name if c.name in named else "", c.person): c for c in (*nodes, *self._clients)}
        devices = [client.name for client in self._clients if client.name in named]
        for waited_ms in _delays(profiles):
            for client in unlike.values():
                for device in devices or [client.name]:
                    yield from (_Request(sample, client, device, at, waited_ms) for at in self._moments)

    def _willing(self, request: _Request) -> dict[Signer, Conditions]:
        """Return the conditions of the nodes that approve. Stop asking once the outcome is certain."""
        free = {node: NO_DEMANDS for node in self._nodes if self._signs_anything(node)}
        needed, willing = self._membership.threshold - len(self._outsiders), dict(free)
        asked = [node for node in self._nodes if node not in free]
        for number, node in enumerate(asked):
            if len(free) >= needed or len(willing) + len(asked) - number < needed:
                break
            verdict = self._verdict(node, request)
            if isinstance(verdict, Conditions):
                willing[node] = verdict
        return willing

    def _why_not(self, request: _Request) -> str:
        verdicts = {node: self._verdict(node, request) for node in self._nodes}
        willing = {node: verdict for node, verdict in verdicts.items() if isinstance(verdict, Conditions)}
        refusals = {node.name: verdict for node, verdict in verdicts.items() if isinstance(verdict, str)}
        return by_reason(refusals | self._unmet(willing)) or "the signers' conditions exclude each other"

    def _signs_anything(self, node: Signer) -> bool:
        return node.name in self._changed or node.name in self._assumed

    def _verdict(self, node: Signer, request: _Request) -> Conditions | str:
        """Return the conditions on which `node` approves, or why it does not."""
        if self._signs_anything(node):
            return NO_DEMANDS
        if node.profile is None:
            return "the policy is not known"
        member = self._members[node.name]
        judgement = judge(member.profile, self._facts(member, request))
        if judgement.outcome is Outcome.APPROVE:
            return judgement.conditions
        return _refusal(node.profile, judgement, request.sample)

    def _facts(self, member: Member, request: _Request) -> Facts:
        sample, client, now_ms = request.sample, request.client, request.now_ms
        roles = next((person.roles for person in self._people if person.name == client.person), ())
        now = Circumstance(now_ms, client.name, roles, request.intent_by)
        facts = facts_for(member, sample.place, sample.sats, now, self._wallet)
        grant = Grant(b"\x02" * 32, sample.place.script, 2**62, now_ms + 1, 2**40, made_at_ms=now_ms)
        return structs.replace(
            facts,
            initiator_person=client.person,
            chain=old_coins(facts.spend, now_ms),
            owner_said=OwnerSaid(True, now_ms, matched=True),
            people=tuple(PersonSaid(person.name, person.roles, True, now_ms) for person in self._people),
            waiting_since_ms=now_ms - request.waited_ms,
            age=AgeFacts(request.waited_ms),
            frozen="for the rescue" if sample.is_rescue else "",
            grants=(grant,),
        )

    def _has_quorum(self, willing: Mapping[Signer, Conditions]) -> bool:
        t = self._membership.threshold
        if not self._membership.is_musig2:
            return self._contains_quorum(willing, set())
        sizes = range(max(0, t - len(self._outsiders)), t + 1)
        groups = (group for size in sizes for group in combinations(willing, size))
        return any(not self._unmet({node: willing[node] for node in group}) for group in groups)

    def _contains_quorum(self, group: Mapping[Signer, Conditions], tried: set[frozenset[Signer]]) -> bool:
        """Return True if enough nodes of `group` meet each other's conditions.

        A further signer never breaks a condition, except one on its policy. So either a node with an unmet
        condition must go, or a node whose policy it names.
        """
        if len(group) < self._membership.threshold or frozenset(group) in tried:
            return False
        tried.add(frozenset(group))
        unmet = self._unmet(group)
        first = next((node for node in group if node.name in unmet), None)
        if first is None:
            return True
        named = {role for role, _ in group[first].policies}
        return any(
            self._contains_quorum({node: c for node, c in group.items() if node != gone}, tried)
            for gone in group
            if gone == first or gone.role in named
        )

    def _unmet(self, group: Mapping[Signer, Conditions]) -> dict[str, str]:
        """Return, by node name, the first of its conditions that all of `group` signing together would break."""
        seats = [Seat(node.role, self._digest(node)) for node in group]
        assumed = {node.role for node in group if node.name in self._assumed}
        unmet: dict[str, str] = {}
        for node, conditions in group.items():
            policies = tuple(entry for entry in conditions.policies if entry[0] not in assumed)
            # Too few signers are reported through the nodes that refuse.
            need = conditions.need_nodes if conditions.need_nodes > self._wallet.approvals else 0
            for _, text in structs.replace(conditions, need_nodes=need, policies=policies).faults(seats):
                unmet.setdefault(node.name, text)
        return unmet

    def _digest(self, node: Signer) -> bytes:
        return b"" if node.profile is None or node.name in self._changed else node.profile.digest


def wallet_facts(membership: Membership) -> WalletFacts:
    """Describe the wallet of `membership` as its nodes' judges see it."""
    roles, t = tuple(node.role for node in membership.nodes), membership.threshold
    way = None
    if membership.is_musig2:
        fewest = max(0, t - len(membership.outsiders))
        way, t = WayFacts("", fewest, min(t, len(roles)), roles, membership.outsiders), fewest
    network = next((profile.network for profile in membership.profiles), Network.REGTEST)
    return WalletFacts(True, "wallet", network, len(roles), t, 20, roles, way=way)


def named_clients(profile: Profile) -> Iterator[str]:
    """Yield the clients that a profile names under `asked_by` or `intents`."""
    for clause in clauses_of(profile):
        if clause.key == "asked_by" and isinstance(clause.value, Words):
            yield from clause.value.words
    for layer in layers(profile):
        yield from layer.intents.devices if layer.intents else ()


def _delays(profiles: Iterable[Profile]) -> list[int]:
    """Return zero and every delay in the profiles that a request can outlive, shortest first."""
    every = [layer for profile in profiles for layer in layers(profile)]
    actions = [tier.then for layer in every for tier in layer.tiers]
    actions += [layer.rescue.then for layer in every if layer.rescue is not None]
    delays = {action.wait.delay_ms for action in actions if action.wait is not None}
    delays |= {tier.or_after_ms for layer in every for tier in layer.tiers if tier.or_after_ms is not None}
    return sorted(delay for delay in {0, *delays} if delay < LONGEST_REQUEST_MS)


def _refusal(profile: Profile, judgement: Judgement, sample: Sample) -> str:
    if any(layer.receive_only.value for layer in layers(profile)):
        return "the policy is for receiving only"
    if sample.is_rescue and sample.place.script not in profile.rescue_scripts:
        return "the policy lacks the rescue address"
    if judgement.asks_people:
        return judgement.asks_people[0]
    if judgement.outcome is Outcome.WAIT:
        return "the delay is longer than a request lives"
    return f"the policy refuses ({', '.join(judgement.codes)})"


def by_reason(reasons: Mapping[str, str]) -> str:
    """Join the nodes' reasons, naming each reason once: "at home, phone: ...; at till: ..."."""
    by_text: dict[str, list[str]] = {}
    for name, text in reasons.items():
        by_text.setdefault(text, []).append(name)
    return "; ".join(f"at {', '.join(names)}: {text}" for text, names in by_text.items())
