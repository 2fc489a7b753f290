"""What a wallet can still do without some of its parties, and which single loss would lock it.

The answers come from the real judge (`policy.linting.attempts`). They hold for the members as they are, without a
recovery from a seed phrase or a change of members, and while a coordinator runs.

A rescue is no way to pay, because it ends the wallet.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum

from policy.exposure.bands import thresholds
from policy.exposure.places import Place, layers, places_of
from policy.linting.attempts import Attempt, Sample, Survivors, by_reason, wallet_facts
from policy.linting.membership import Client, Membership, Person, Signer
from policy.profile.profile import Profile
from policy.profile.setting import MIN_OUTPUT
from policy.profile.wording import sats
from taproot.spend import MAX_MONEY_SATS

__all__ = [
    "Abilities", "Ability", "Can", "Client", "Lock", "Membership", "Party", "Person", "Signer",
    "abilities", "single_losses",
]  # fmt: skip

_SMALL_SATS = 10_000
"""An amount that is always tried, since a limit on the share of the balance refuses the largest one."""

_NEW_CLIENT = Client("a new client")


class Can(StrEnum):
    """An answer. It is UNKNOWN if it depends on a policy that is not known."""

    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Ability:
    """Whether something can be done. With YES, `delay_ms` is the shortest delay; otherwise `why` has the reason."""

    can: Can
    delay_ms: int = 0
    why: str = ""


@dataclass(frozen=True, slots=True)
class Abilities:
    """What the parties that are left can do if they all agree.

    Attributes:
        pay: pay any amount to a payee that no policy lists.
        rescue: sweep everything to a rescue address.
        change: loosen enough policies to pay. The delay is the cooldown, or 0 if no change is needed.
        most_sats: the amount up to which a new payee can certainly be paid today; None for any amount.
        unchangeable: the nodes that are left, but whose policies could never be loosened.
    """

    pay: Ability
    rescue: Ability
    change: Ability
    most_sats: int | None
    unchangeable: tuple[str, ...]

    @property
    def is_locked(self) -> bool:
        """True if it is certain that there is no way to pay any amount, not even by changing policies."""
        return self.change.can is Can.NO


class Party(StrEnum):
    """The kind of party that is lost. NOBODY means that the wallet is locked already."""

    NOBODY = "nobody"
    NODE = "node"
    KEY = "key"
    PERSON = "person"
    CLIENT = "client"


@dataclass(frozen=True, slots=True)
class Lock:
    """A party whose loss locks the wallet. `text` says so and why, and `mend` says what to do beforehand."""

    party: Party
    name: str
    left: Abilities
    text: str
    mend: str


def abilities(membership: Membership, absent: Collection[str] = (), *, now_ms: int) -> Abilities:
    """Return what a wallet can do without the parties named in `absent`. An absent person's clients are absent too."""
    analysis = _Analysis(membership, frozenset(absent), now_ms)
    return Abilities(
        analysis.answer(analysis.pay),
        analysis.answer(analysis.rescue),
        analysis.answer(analysis.change),
        analysis.most_sats(),
        tuple(analysis.blocked_changes()),
    )


def single_losses(membership: Membership, *, now_ms: int, only: Party | None = None) -> tuple[Lock, ...]:
    """Return each party whose loss alone certainly locks the wallet, or one `Party.NOBODY` if it is locked already.

    A loss that depends on a policy in `membership.unknown` is not listed. A wallet whose policies cap each payment
    is locked only by a loss that lowers the cap. Where the last client is lost, a new one is assumed. `only`
    restricts the search to one kind of party.
    """
    whole = _Analysis(membership, frozenset(), now_ms)
    if whole.is_locked() and whole.most_sats(membership.unknown) == 0:
        return (_lock(membership, Party.NOBODY, "", abilities(membership, now_ms=now_ms)),)
    locks = []
    for party, name in _parties(membership):
        rest = replace(membership, clients=membership.clients_without({name}) or (_NEW_CLIENT,))
        left = _Analysis(rest, frozenset({name}), now_ms)
        if only in {None, party} and left.is_locked() and _pays_less(left, whole):
            locks.append(_lock(membership, party, name, abilities(rest, {name}, now_ms=now_ms)))
    return tuple(locks)


def _pays_less(left: _Analysis, whole: _Analysis) -> bool:
    left_sats, whole_sats = (analysis.most_sats(whole.membership.unknown) for analysis in (left, whole))
    return left_sats is not None and (whole_sats is None or left_sats < max(1, whole_sats))


def _parties(membership: Membership) -> Iterator[tuple[Party, str]]:
    yield from ((Party.NODE, node.name) for node in membership.nodes)
    yield from ((Party.KEY, name) for name in membership.outsiders)
    yield from ((Party.PERSON, person.name) for person in membership.people)
    yield from ((Party.CLIENT, client.name) for client in membership.clients)


def _lock(membership: Membership, party: Party, name: str, left: Abilities) -> Lock:
    paid = f"more than {sats(left.most_sats)}" if left.most_sats else "anything"
    rescue = {Can.YES: "Only the rescue is left", Can.NO: "No rescue is possible"}.get(left.rescue.can)
    text = f"{f'without {name}, ' if name else ''}no new payee can be paid {paid} ({left.pay.why})"
    if left.change.why != left.pay.why:
        text += f", and too few policies can be loosened ({left.change.why})"
    return Lock(party, name, left, f"{text}. {rescue}" if rescue else text, _mend(membership, party, name))


def _mend(membership: Membership, party: Party, name: str) -> str:
    if party is Party.NOBODY:
        return "add the approvers and clients that the policies name, or give the nodes policies that can pay"
    if party is Party.PERSON:
        roles = next(person.roles for person in membership.people if person.name == name)
        return (
            f"add another person with the role {' and '.join(roles) or 'needed'}, or require fewer approvals"
        )
    if party is Party.CLIENT:
        return "let the policies accept a second client, which belongs to no approver"
    if len(membership.nodes) + len(membership.outsiders) <= membership.threshold:
        return f"keep the seed phrase of {name} safe, or pay the coins to a wallet with more signers than it needs"
    return (
        f"change the other policies now, so that they can sign or be changed without {name}; "
        "keep its seed phrase safe"
    )


@dataclass(frozen=True, slots=True)
class _Analysis:
    """The three questions for one set of absent parties. In each, the nodes in `assumed` sign anything."""

    membership: Membership
    absent: frozenset[str]
    now_ms: int

    def answer(self, question: Callable[[Collection[str]], Attempt]) -> Ability:
        """Ask with the unknown policies refusing everything and, if that fails, with them signing everything."""
        worst = question(())
        if worst.delay_ms is not None:
            return Ability(Can.YES, worst.delay_ms)
        unknown = [name for name in self.membership.unknown if name not in self.absent]
        best = question(unknown) if unknown else worst
        if best.delay_ms is None:
            return Ability(Can.NO, why=best.why)
        return Ability(Can.UNKNOWN, why=f"it depends on the policy of {', '.join(unknown)}")

    def pay(self, assumed: Collection[str], changed: Collection[str] = ()) -> Attempt:
        """Try every range of amounts, and return the first failure or else the longest delay."""
        longest_ms = 0
        for _, attempt in self._payments(assumed, changed):
            if attempt.delay_ms is None:
                return attempt
            longest_ms = max(longest_ms, attempt.delay_ms)
        return Attempt(longest_ms)

    def most_sats(self, assumed: Collection[str] = ()) -> int | None:
        """Return the amount up to which every payment is signed, or None if all are."""
        most = 0
        for amount, attempt in self._payments(assumed, ()):
            if attempt.delay_ms is None:
                return most
            most = amount
        return None

    def rescue(self, assumed: Collection[str]) -> Attempt:
        """Try each rescue address that differs in which nodes list it, and return the fastest."""
        profiles = self.membership.profiles
        scripts = sorted(script for profile in profiles for script in profile.rescue_scripts)
        unlike = {tuple(script in p.rescue_scripts for p in profiles): script for script in scripts}
        places = [Place("the rescue address", script) for script in unlike.values()]
        survivors = Survivors(self.membership, self.absent, self.now_ms, assumed=assumed)
        attempts = [
            survivors.attempt(Sample(place, MAX_MONEY_SATS, is_rescue=True))
            for place in places or [self._stranger]
        ]
        signed = [attempt.delay_ms for attempt in attempts if attempt.delay_ms is not None]
        return Attempt(min(signed)) if signed else attempts[0]

    def change(self, assumed: Collection[str]) -> Attempt:
        """Return the shortest cooldown after which the policies that can be loosened by then suffice to pay."""
        blocked = self.blocked_changes()
        cooldowns = {
            name: max(layer.change.cooldown_ms for layer in layers(profile))
            for name, profile in self._known_left()
            if name not in blocked
        }
        attempt = self.pay(assumed)
        if attempt.delay_ms is not None:
            return Attempt(0)
        for waited_ms in sorted(set(cooldowns.values())):
            changed = [name for name, cooldown_ms in cooldowns.items() if cooldown_ms <= waited_ms]
            if self.pay(assumed, changed).delay_ms is not None:
                return Attempt(waited_ms)
        everybody = [node.name for node in self.membership.nodes]
        hopeless = self.pay((), everybody)
        return hopeless if hopeless.delay_ms is None else Attempt(None, by_reason(blocked))

    def is_locked(self) -> bool:
        """Return True if `change` fails whatever the unknown policies say. This is faster than asking it."""
        blocked = self.blocked_changes()
        changeable = [name for name, _ in self._known_left() if name not in blocked]
        return all(
            self.pay(self.membership.unknown, changed).delay_ms is None for changed in (changeable, ())
        )

    def blocked_changes(self) -> dict[str, str]:
        """Return, by name, what each node lacks whose policy cannot be loosened."""
        lacking = {name: ", ".join(dict.fromkeys(self._lacking(p))) for name, p in self._known_left()}
        return {name: f"`change` needs {text}" for name, text in lacking.items() if text}

    def _lacking(self, profile: Profile) -> Iterator[str]:
        roles = {node.role for node in self.membership.nodes if node.name not in self.absent}
        people = [person for person in self.membership.people if person.name not in self.absent]
        for layer in layers(profile):
            yield from (f"the owner of {role}" for role in layer.change.nodes if role not in roles)
            for role, need in layer.change.people.groups:
                if sum(role in person.roles for person in people) < need:
                    yield f"{need} of role {role}"

    def _known_left(self) -> list[tuple[str, Profile]]:
        left = (node for node in self.membership.nodes if node.name not in self.absent)
        return [(node.name, node.profile) for node in left if node.profile is not None]

    @property
    def _stranger(self) -> Place:
        return places_of(self.membership.profiles)[0][0]

    def _payments(self, assumed: Collection[str], changed: Collection[str]) -> Iterator[tuple[int, Attempt]]:
        """Try a payment to a stranger at each amount above which some verdict may change, smallest first."""
        profiles, wallet, place = self.membership.profiles, wallet_facts(self.membership), self._stranger
        outputs = [layer.value(MIN_OUTPUT) or 0 for profile in profiles for layer in layers(profile)]
        least = max([place.least_sats, *outputs])
        cuts = {cut for profile in profiles for cut in thresholds(profile, wallet)} if wallet.t else set()
        survivors = Survivors(self.membership, self.absent, self.now_ms, changed=changed, assumed=assumed)
        for amount in sorted({*cuts, _SMALL_SATS, MAX_MONEY_SATS}):
            if least <= amount <= MAX_MONEY_SATS:
                yield amount, survivors.attempt(Sample(place, amount))
