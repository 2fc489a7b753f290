"""What a member has promised, and what it may therefore acknowledge, sign and open.

A decision changes nothing. It raises Refusal, or returns what the member must store and pass to `Promises.after`
before it answers. With at most f hostile members, no commitment is then both revoked and exited with.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from frost.nested import NestedSession
from lightning.book import Lock
from lightning.group import Group
from lightning.log import commitments, handover, returning, validator
from lightning.log.certificates import Signer, check_certified, sign_ack, state_hash
from lightning.log.deltas import changed
from lightning.log.events import Acknowledged, Certified, CloseSigned, Event, LockOpened, Nonces
from lightning.log.mutual import CloseSession, Offer, close_session
from lightning.log.state import Channel, OurCommitment, State
from lightning.log.steps import Certificate, Entry, Offered, Retirement, Step
from lightning.log.tags import Tag
from lightning.log.validator import known_channel
from lightning.values import Bytes32, Refusal, Value

BEHIND = "log-behind"
"""The tag of a refusal that `catch_up` cures."""


class Promises(Value, frozen=True):
    """A member's part of the log. `state` is its newest certified state, and `last` its last acknowledgement."""

    state: State = State()
    certificate: Certificate | None = None
    last: Acknowledged | None = None
    opened: tuple[LockOpened, ...] = ()
    closing: tuple[Bytes32, ...] = ()
    nonces: Nonces = ()
    """For each channel, the last exit lock for which the member made a nonce."""

    @property
    def pending(self) -> Acknowledged | None:
        """The acknowledged entry on top of the certified state. At one height, the certified entry wins."""
        return self.last if self.last and self.last.entry.height > self.state.height else None

    @property
    def newest(self) -> State:
        """The state after the newest entry that the member has acknowledged or seen certified."""
        return self.state if (pending := self.pending) is None else pending.state

    def after(self, event: Event) -> Promises:
        """Return the promises after a new or replayed event."""
        match event:
            case Acknowledged():
                return replace(self, last=event, nonces=self._with_nonces(event.nonces))
            case Certified(state=state, certificate=certificate):
                held = replace(
                    self, state=state, certificate=certificate, nonces=self._with_nonces(event.nonces)
                )
                is_same = state.used_ids is self.newest.used_ids is self.state.used_ids
                is_same = is_same and len(state.channels) == len(self.state.channels)
                return held if is_same else held._of_known_channels()
            case LockOpened():
                return self if event in self.opened else replace(self, opened=(*self.opened, event))
            case CloseSigned(channel=channel_id):
                return replace(self, closing=tuple(dict.fromkeys((*self.closing, channel_id))))

    def current(self, channel_id: bytes) -> Channel | None:
        """Return the newest version of a channel that the member has acknowledged or seen certified."""
        pending = self.pending.state.channel(channel_id) if self.pending else None
        return pending or self.state.channel(channel_id)

    def current_lock(self, channel_id: bytes) -> int | None:
        """Return the number of the current exit lock. Nonces for a close must be wiped when it changes."""
        channel = self.current(channel_id)
        return lock_number(channel.ours[-1]) if channel and channel.ours else None

    def _with_nonces(self, made: Nonces) -> Nonces:
        return tuple(dict(self.nonces + made).items()) if made else self.nonces

    def _of_known_channels(self) -> Promises:
        """Forget the channels that have left the log. Their ids cannot come back."""
        return replace(
            self,
            opened=tuple(opened for opened in self.opened if self.current(opened.channel.id)),
            closing=tuple(filter(self.current, self.closing)),
            nonces=tuple(made for made in self.nonces if self.current(made[0])),
        )


def lock_number(commitment: OurCommitment) -> int:
    """Return the number of a commitment's exit lock."""
    return commitment.signers.exit_lock.number


# Following the log.


def catch_up(group: Group, promises: Promises, state: State, certificate: Certificate) -> Certified | None:
    """Return the event for a certified state, or None if it tells the member nothing new."""
    check_certified(group, state, certificate)
    if state.height > promises.state.height:
        return Certified(state, certificate)
    if state == promises.state and promises.certificate is not None:
        had, has = (_vouched(group, state, each) for each in (promises.certificate, certificate))
        return Certified(state, certificate) if has > had else None
    return None


def accept_certificate(group: Group, promises: Promises, certificate: Certificate) -> Certified | None:
    """Return the event for the certificate of a state that the member holds, or None if that is nothing new."""
    if certificate.height < promises.state.height or certificate == promises.certificate:
        return None
    pending = promises.pending
    state = pending.state if pending and certificate.height > promises.state.height else promises.state
    if certificate.state_hash != state_hash(group, state):
        raise Refusal(BEHIND, f"this member lacks the state at height {certificate.height}")
    return catch_up(group, promises, state, certificate)


def acknowledge(
    group: Group,
    promises: Promises,
    entry: Entry,
    member: int,
    head: bytes,
    sign: Signer,
    *,
    is_lost: bool = False,
) -> tuple[tuple[Event, ...], Acknowledged]:
    """Return the events to store, and the acknowledgement. A repeated entry has no events, and gets the same one.

    A member that `is_lost` may have forgotten anything, so it vouches for nothing and makes no exit nonce.
    """
    if promises.last is not None and promises.last.entry == entry:
        return (), promises.last
    certified = accept_certificate(group, promises, entry.certificate) if entry.certificate else None
    if certified is not None:
        promises = promises.after(certified)
    check_height_is_free(promises, entry.height)
    state = validator.apply(group, promises.state, entry)
    beneath, promised = promises.state, listed(promises)
    unvouched = [
        channel.id
        for channel in (beneath.channels if is_lost or promised or beneath.returns else ())
        if is_lost or channel.id in promised or returning.is_in_doubt(group, beneath, member, channel)
    ]
    ack = sign_ack(group, entry, state, member, head, unvouched, sign)
    event = Acknowledged(entry, state, ack, () if is_lost else _new_exit_nonces(promises, state, member))
    return ((event,) if certified is None else (certified, event)), event


def check_height_is_free(promises: Promises, height: int) -> None:
    """Raise Refusal for a second entry at one height. Two certified entries would fork the log."""
    if promises.pending is not None or height <= promises.state.height:
        raise Refusal(Tag.LOG_ORDER, f"this member holds another entry at height {height}, or beneath it")


def listed(promises: Promises) -> tuple[bytes, ...]:
    """Return the channels for whose revocations the member cannot vouch in the entry after its certified state."""
    return tuple(
        channel.id
        for channel in (promises.state.channels if promises.opened or promises.closing else ())
        if has_signed_close(promises, channel) or has_opened(promises, channel)
    )


def retire(old: Group, promises: Promises, member: int, sign: Signer) -> Retirement:
    """Return an old member's retirement. Its certified state must be the one after `members`."""
    state, promised = promises.state, listed(promises)
    unvouched = [
        channel.id
        for channel in state.channels
        if channel.id in promised or returning.is_in_doubt(old, state, member, channel)
    ]
    return handover.sign_retirement(old, state, member, unvouched, sign)


def has_opened(promises: Promises, channel: Channel) -> bool:
    """Return True if the member has opened the lock of the channel's newest commitment, or a later one."""
    numbers = [
        lock_number(opened.commitment) for opened in promises.opened if opened.channel.id == channel.id
    ]
    return bool(numbers and channel.ours) and max(numbers) >= lock_number(channel.ours[-1])


def has_signed_close(promises: Promises, channel: Channel) -> bool:
    """Return True if the member has ever signed a mutual close of the channel, which may be mined at any time."""
    return channel.id in promises.closing


def _new_exit_nonces(promises: Promises, state: State, member: int) -> tuple[tuple[bytes, int], ...]:
    made, due = dict(promises.nonces), []
    for channel in changed(promises.state.channels, state.channels):
        before, named = promises.state.channel(channel.id), channel.next_signers
        is_named_now = before is None or before.next_signers != named
        if is_named_now and member in named.ids and named.exit_lock.number > made.get(channel.id, -1):
            due.append((channel.id, named.exit_lock.number))
    return tuple(due)


def _vouched(group: Group, state: State, certificate: Certificate) -> set[bytes]:
    return {channel.id for channel in state.channels if commitments.is_vouched(group, certificate, channel)}


# Signing.


def presign(
    group: Group, promises: Promises, member: int, before: Sequence[Step], offered: Offered
) -> tuple[Channel, NestedSession]:
    """Return the certified channel and the session, if the member may use its nonce for `next_signers` in it."""
    certified = known_channel(promises.state, offered.channel)
    state = validator.apply_steps(group, validator.begin(group, promises.state, promises.certificate), before)
    # Rival entries could name other signers for one lock, and each set would pre-sign another commitment.
    if known_channel(state, offered.channel).next_signers != certified.next_signers:
        raise Refusal(Tag.SIGNERS, "the signers of this commitment are not certified")
    if member not in certified.next_signers.ids:
        raise Refusal(Tag.SIGNERS, "this member is not a signer of the channel's next commitment")
    return certified, validator.check_offered(group, state, offered)


def close(
    group: Group, promises: Promises, channel_id: bytes, offer: Offer, signers: Sequence[int], sums: bytes
) -> tuple[CloseSigned, CloseSession]:
    """Return the event to store and the session, if the member may sign this mutual close."""
    channel = known_channel(promises.state, channel_id)
    check_settled(promises, channel)
    return CloseSigned(channel_id), close_session(group, channel, offer, signers, sums)


def check_settled(promises: Promises, certified: Channel) -> None:
    """Raise Refusal if the member has acknowledged a newer commitment, which may be certified without its knowing."""
    current = promises.current(certified.id) or certified
    if (current.ours[-1:], current.theirs[-1:]) != (certified.ours[-1:], certified.theirs[-1:]):
        raise Refusal(Tag.MUTUAL_NO_HTLCS, "the channel has an update in progress", "try again")


# Opening locks.


def secret_to_release(
    group: Group, promises: Promises, channel_id: bytes, number: int
) -> tuple[Channel, Lock]:
    """Return the channel and the secret lock of our commitment `number`, if w members vouched for its revocation."""
    channel = known_channel(promises.state, channel_id)
    counted = (
        commitments.count_revocation(group, promises.certificate, channel)
        if promises.certificate
        else channel
    )
    for lock in (counted.revoked_lock, channel.revoked_lock):
        if lock is not None and lock.number == number:
            return channel, lock
    raise Refusal(Tag.NOT_CLOSED, f"commitment {number} is not the last that {group.w} members have revoked")


def exit_to_open(
    group: Group, promises: Promises, channel_id: bytes, shown: Entry | None = None
) -> LockOpened:
    """Return the opening of the current exit lock, or of a later one that the entry `shown` takes.

    `shown` counts if it is on top of the member's certified state. It lets members on rival entries agree on a lock.
    """
    certified = known_channel(promises.state, channel_id)
    check_first_certified(certified)
    choices = [LockOpened(certified)]
    for entry, state in _entries_on_top(group, promises, shown):
        if (channel := state.channel(channel_id)) is not None:
            choices.append(LockOpened(channel, promises.state, entry))
    chosen = choose_lock([choice for choice in choices if choice.channel.ours])
    # A repeat returns the stored event. Else endless rivals of one pre-signed commitment could fill the disk.
    of_channel = (opened for opened in promises.opened if opened.channel.id == channel_id)
    same = (
        opened for opened in of_channel if opened.commitment.presignature == chosen.commitment.presignature
    )
    return next(same, chosen)


def check_first_certified(certified: Channel) -> None:
    """Raise Refusal before our commitment 0 is certified.

    Nobody vouches for that `take`. So an opening for a rival of it would go unnoticed, and share its secret.
    """
    if not certified.ours:
        raise Refusal(Tag.EXIT_CURRENT, "the channel has no certified commitment, so it cannot be funded")


def choose_lock(choices: Sequence[LockOpened]) -> LockOpened:
    """Return the first choice with the highest lock. The member may have vouched against every lower one."""
    return max(choices, key=lambda choice: lock_number(choice.commitment))


def _entries_on_top(group: Group, promises: Promises, shown: Entry | None) -> list[tuple[Entry, State]]:
    entries = [(promises.pending.entry, promises.pending.state)] if promises.pending else []
    if shown is not None and shown.height == promises.state.height + 1:
        entries.append((shown, validator.replay(group, promises.state, shown)))
    return entries
