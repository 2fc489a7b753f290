"""The few minutes in which some honest members reach each other, and carry out their duties without a coordinator."""

TURN_MS = 8_000
"""How far the clock moves between two turns. Timers may so fire late, as on a slow machine."""

SPREAD_MS, OPEN_MS, GIVE_UP_MS = 24_000, 64_000, 300_000
"""How long members get, while they store nothing, to pass on an entry, to open a preimage, and for any other duty."""


class Meeting:
    """With a `listener`, the others reach only that member. `liar` speaks for the hostile members, or is None."""

    def __init__(self, members, present, listener, liar):
        self.members, self.present, self.liar = members, present, liar
        self.links = {(i, j) for i in present for j in present if i != j and listener in (None, i, j)}

    def hold(self, *, after_host):
        """Let the members work until nothing is left to do. Return True if they stored or broadcast anything."""
        members = self.members
        members.has_news = False
        for i in self.present:
            members.look(i)
        is_pending = after_host and any(members.member(i).membership.pending for i in self.present)
        # Leaving out a meeting can only harm the members, so this may trust what they say of their duties.
        if is_pending or self._has_work():
            self._talk(members.now.monotonic_ms + SPREAD_MS * is_pending)
        has_sent = self._broadcast()
        if any(members.backends[i].refused for i in self.present) and self._has_work():
            self._talk(0)
            has_sent |= self._broadcast()
        return has_sent or members.has_news

    def _broadcast(self):
        return bool([i for i in self.present if self.members.broadcast(i)])

    def _talk(self, least_ms):
        members, linked, has_news = self.members, {}, False
        idle_ms = 0
        if self.liar:
            self.liar.join(self.present)
        while members.now.monotonic_ms < least_ms or self._has_work(idle_ms):
            for i in self.present:
                self._turn(i, linked)
            self._deliver()
            members.advance(TURN_MS)
            idle_ms = 0 if members.has_news else idle_ms + TURN_MS
            has_news, members.has_news = has_news or members.has_news, False
        members.has_news = has_news
        for i in self.present:
            for key in members.group.members:
                members.fellows(i).unlink(key)

    def _turn(self, i, linked):
        members = self.members
        members.look(i)
        if linked.get(i) is not members.fellows(i):
            linked[i] = members.fellows(i)
            for j in (j for j in self.present if (i, j) in self.links):
                linked[i].link(members.key(j))
        members.act(i, "tick")

    def _deliver(self):
        """Carry all messages and their answers."""
        members = self.members
        while members.wire:
            sender, sent = members.wire.popleft()
            to = members.group.members.index(sent.addressee)
            if (sender, to) in self.links or (sender not in members.honest and to in self.present):
                members.act(to, "receive", members.key(sender), sent.letter, sent.signature)
            elif to not in members.honest and self.liar:
                self.liar.hear(sender, to, sent)

    def _has_work(self, idle_ms=0):
        members = [self.members.member(i) for i in self.present]
        if idle_ms < OPEN_MS and any(map(self._awaits_preimage, members)):
            return True
        if idle_ms <= SPREAD_MS and len(set(map(self._lacks_of_forwards, members))) > 1:
            return True
        heights = {member.membership.state.height for member in members}
        return idle_ms < GIVE_UP_MS and (len(heights) > 1 or any(map(self._has_duty, members)))

    def _has_duty(self, member):
        claiming, channels = member.claiming, member.membership.state.channels
        still_open = (channel.id for channel in channels if not claiming.has_commitment(channel.id))
        kinds = {claim.kind for claim in claiming.report(self.members.now).claims}
        return bool(kinds - self.members.run.left_claims) or any(map(member.exits.is_wanted, still_open))

    def _lacks_of_forwards(self, member):
        hashes = frozenset(held.forward.payment_hash for held in member.membership.state.forwards)
        return hashes and hashes.difference(member.claiming.preimages.by_hash())

    def _awaits_preimage(self, member):
        expiries = {
            part.expiry: each.invoice for each in member.membership.state.accepted for part in each.parts
        }
        lacking = member.preimages.lacking()
        return any(
            invoice in lacking and expiry > self.members.run.chain.tip for expiry, invoice in expiries.items()
        )
