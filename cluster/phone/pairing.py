"""A phone at the table, by the same rules as a command: its owner compares words, and the yes is on the disk first."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from msgspec.structs import replace

from cluster.errors import ClusterError, ConfigError, PeerError, StateError
from cluster.joining.gateway import PairingSeal
from cluster.joining.invitation import Invitation
from cluster.joining.messages import Heard
from cluster.joining.participant import Me, PairingOver, Participant, read_heard
from cluster.joining.plan import Read
from cluster.joining.progress import OFTEN, PROGRESS_VERSION, Progress
from cluster.joining.summary import are_words, policy_words, strange_policies
from cluster.keys.sealed import NONCE_BYTES
from cluster.messages.codec import decode, encode
from cluster.phone.world import Journal, World
from cluster.settings.files import profile_of_text

__all__ = ["JOINING", "Pairing", "look", "progress_of"]

JOINING = "joining"
"""Under which name the progress lies in the journal."""

ROUND_MS = 250
"""How often the table is asked what is new."""

TOLD_ROUNDS = 20
"""So often a phone tries to say that it has written all down; then it goes on without an answer."""


def progress_of(journal: Journal) -> Progress:
    """How far this phone has come; StateError where that makes no sense."""
    raw = journal.things.get(JOINING)
    if not raw:
        return Progress(PROGRESS_VERSION)
    try:
        return decode(raw, Progress)
    except ValueError:
        raise StateError("what this phone remembers of its joining makes no sense") from None


async def _ask(world: World, invitation: Invitation, message: bytes) -> bytes:
    seal = PairingSeal(invitation.secret)
    answer = seal.read_answer(
        await world.ask_table(invitation.where, seal.question(message, world.random(NONCE_BYTES)))
    )
    if answer is None:
        raise PeerError("the answer is not of who made this invitation: open a new one")
    return answer


async def look(world: World, invitation: Invitation) -> Heard:
    """Who is there, before anything is made; PeerError, Refused, or ConfigError in one line."""
    heard = read_heard(await _ask(world, invitation, b""))
    if heard.network == "mainnet":
        raise ConfigError("mainnet means real money, and this is young: take signet, testnet4 or regtest")
    return heard


class Pairing:
    """One phone's way through a set-up."""

    def __init__(
        self, world: World, journal: Journal, me: Me, invitation: Invitation, ready: Mapping[str, str]
    ) -> None:
        """Take a seat, or the one that an interruption left; `ready` has the texts of the ready profiles, by name."""
        self._world, self._journal, self._invitation, self._ready = world, journal, invitation, ready
        self.progress = replace(progress_of(journal), invitation=str(invitation))
        if self.progress.agreed is not None:
            self.seat = Participant.again(invitation.meeting, me, profile_of_text, self.progress.agreed)
        else:
            self.seat = Participant(invitation.meeting, me, profile_of_text, world.random(32))
        self._was_wrong = False

    async def sit(self) -> dict[str, object]:
        """Wait until all are there; what the owner is to compare. `agreed` where that was done before."""
        if self.progress.agreed is not None:
            return {"agreed": True, **self._plan()}
        told: tuple[str, ...] = ()
        is_first, is_counted = True, False
        while self.seat.words is None:
            if self.seat.read is not None and not is_counted:
                # Counted before the opening leaves: a liar who hides the words could else try until they fit.
                await self._keep(unanswered=self.progress.unanswered + 1)
                is_counted = True
            await self._exchange(is_first=is_first)
            is_first = False
            heard = self.seat.heard
            if heard is not None and heard.names != told:
                told = heard.names
                self._world.tell("table", {"names": list(told), "wanted": heard.wanted})
            await self._world.pause(ROUND_MS)
        tries = self.progress.unanswered
        await self._keep(unanswered=0)
        words = {"common": list(self.seat.words.common), "own": list(self.seat.own)}
        return {
            "agreed": False,
            **self._plan(),
            **words,
            "asked": self._asked(),
            "tries": tries if tries > OFTEN else 0,
        }

    async def agree(self, typed: Mapping[str, str]) -> str:
        """The owner typed what other screens show: "" once that is on the disk, or whose words were wrong.

        Raises:
            PairingOver: they were wrong twice. Nobody may try until they fit.
        """
        if self.progress.agreed is not None:
            return ""
        wrong = next(
            (name for name, words in self.seat.asked if not are_words(typed.get(name, ""), words)), ""
        )
        if wrong and self._was_wrong:
            await self.differ()
            raise PairingOver(
                f"{wrong} shows other words: somebody may stand between the devices. No wallet was made, and nothing "
                "can be lost. Begin anew with `assent start`",
                "words-differ",
            )
        self._was_wrong = bool(wrong)
        if not wrong:
            await self._keep(agreed=self.seat.agree())  # before it leaves
        return wrong

    async def differ(self) -> None:
        """The owner says no: this ends it for everybody."""
        self.seat.refuses = True
        with suppress(ClusterError):
            await self._exchange()
        await self._keep(agreed=None, invitation="")

    async def all_agreed(self) -> Read:
        """Wait for everybody's yes; what they agreed to."""
        told: tuple[str, ...] = ()
        while True:
            await self._exchange()
            if not self.seat.missing:
                break
            if self.seat.missing != told:
                told = self.seat.missing
                self._world.tell("progress", {"what": f"waiting for the yes at {', '.join(told)}"})
            await self._world.pause(ROUND_MS)
        assert self.seat.read is not None
        return self.seat.read

    def accepted(self) -> dict[str, bytes]:
        """What is to be committed together with roster and policy."""
        self.progress = replace(self.progress, accepted=True)
        return {JOINING: encode(self.progress)}

    async def tell(self) -> None:
        """Let the first device know that this one has written all down; it may have gone on already."""
        self.seat.kept = True
        for _ in range(TOLD_ROUNDS):
            try:
                return await self._exchange(is_first=True)
            except PeerError:
                await self._world.pause(ROUND_MS)
            except ClusterError:
                return None
        return None

    # Inside.

    def _asked(self) -> list[str]:
        return [name for name, _ in self.seat.asked]

    def _plan(self) -> dict[str, object]:
        read = self.seat.read
        assert read is not None
        strange = strange_policies(read, self._ready)
        policies = [
            {
                "name": node.name,
                "lines": strange[node.name].splitlines()
                if node.name in strange
                else list(policy_words(profile)),
                "foreign": node.name in strange,
            }
            for node, profile in zip(read.roster.nodes, read.profiles, strict=True)
        ]
        return {
            "wallet": read.charter.name,
            "threshold": read.charter.t,
            "names": [node.name for node in read.roster.nodes],
            "people": [{"name": one.name, "roles": list(one.roles)} for one in read.roster.people],
            "network": read.roster.network,
            "policies": policies,
        }

    async def _exchange(self, *, is_first: bool = False) -> None:
        """Say all and hear all; a line that is down for a while costs nothing."""
        try:
            answer = await _ask(self._world, self._invitation, self.seat.send())
        except PeerError:
            if is_first:
                raise
            return
        try:
            self.seat.receive(answer)
        except PairingOver as over:
            # What all agreed to and stands on this disk no table can end.
            if not self.progress.accepted:
                again = "" if over.code == "words-differ" else self.progress.invitation
                await self._keep(agreed=None, invitation=again)
            raise

    async def _keep(self, **changes: object) -> None:
        self.progress = replace(self.progress, **changes)
        await self._journal.commit(things={JOINING: encode(self.progress)})
