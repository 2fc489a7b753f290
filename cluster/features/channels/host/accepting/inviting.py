"""Lets peers reach the host to offer channels: it listens, or calls one. A setting is stored only once it works."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from cluster.features.channels.host import requests
from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.opening.offers import DeclinedOffers, members_obstacle, offer_rule
from cluster.features.channels.host.opening.opening import CONNECT_MS, MEMBERS_WAIT_MS, REDIAL_MS, unreachable
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.accepting import CALL_HOURS, Acceptance, AcceptChannels
from cluster.features.channels.protocol.clients.requests import TRIAL_RUNS
from lightning.log.state import Stage
from lightning.values import Refusal, Value

LISTEN_MS = 10_000

_CALL_MS = CALL_HOURS * 3_600_000
_KEY, _REMEMBERED = b"setting", 16
_OFF = "accepting channels is turned off; turn it on with `assent channel accept`"
_BUSY = "another opening was being judged; ask the peer to try again"


class Setting(Value, frozen=True):
    """What clients have asked for. Times are on the wall clock, and `listens_since_ms` is 0 after `is_off`."""

    is_off: bool = False
    address: str = ""
    bind: str = ""
    listens_since_ms: int = 0
    called: tuple[bytes, str] | None = None
    called_until_ms: int = 0

    @property
    def invited_at_ms(self) -> int:
        """When a client last asked for offers, or 0."""
        return max(self.listens_since_ms, self.called_until_ms - _CALL_MS)


_DEFAULT = Setting()


class Inviter:
    """One wallet's setting at this host. Without one, any connected peer may make an offer."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._shelf = wallet, wallet.shelves.add("accepting", Setting)
        self._asked: tuple[bytes, AcceptChannels] | None = None
        self._tried: Setting | None = None
        self._results: dict[bytes, Refusal | None] = {}
        self.declined, self.worker = DeclinedOffers(wallet), Worker(self._choose)

    @property
    def setting(self) -> Setting:
        """The setting that is being tried, or else the stored one."""
        return self._tried or self._shelf.open.get(_KEY, _DEFAULT)

    def bind(self) -> str:
        """Return where to listen, or "". A peer that has a channel and only calls us must always get through."""
        setting, channels = self.setting, self._wallet.channels.values()
        if not setting.bind or not self._wallet.log.leads:
            return ""
        is_needed = setting.listens_since_ms or any(it.needs_peer and not it.note.address for it in channels)
        return setting.bind if is_needed else ""

    def called(self) -> dict[bytes, str]:
        """Return the peer that is to open a channel, with its address."""
        setting, wallet = self.setting, self._wallet
        is_due = wallet.log.leads and wallet.context.turn.now.wall_ms < setting.called_until_ms
        return dict([setting.called]) if setting.called and is_due else {}

    def address_of(self, peer: bytes) -> str:
        """Return the address that a client last gave for an invited peer, however long ago, or ""."""
        called = self.setting.called
        return called[1] if called is not None and called[0] == peer else ""

    def obstacle(self) -> Refusal | None:
        """Return why no offer can be judged now."""
        if self._shelf.open.get(_KEY, _DEFAULT).is_off:
            return Refusal(Trouble.NO_OFFERS, _OFF)
        busy = Refusal(Trouble.NO_OFFERS, _BUSY) if self._wallet.proposals else None
        return members_obstacle(self._wallet) or busy

    def account(self) -> Acceptance:
        """Return what a client is told."""
        wallet, setting, context = self._wallet, self.setting, self._wallet.context
        live = sum(it.stage not in {Stage.CLOSED, Stage.ABANDONED} for it in wallet.records.state.channels)
        return Acceptance(
            address=setting.address,
            is_fixed=bool(context.fixed_listen),
            is_off=setting.is_off,
            rule=offer_rule(wallet),
            missing_sats=wallet.members.missing_sats(live + 1),
            listen_failure=shown(self._listen_failure()) if context.listen_failure else None,
            declined=tuple(self.declined.latest),
        )

    def ask(self, asked: AcceptChannels, request_id: bytes) -> None:
        """Begin to carry out a request. Raise Refusal until a repeat of it finds that it has succeeded."""
        requests.check_host(self._wallet)
        if request_id not in self._results:
            self._asked = self._asked or (request_id, asked)
            raise Refusal(TRIAL_RUNS, "the host is still trying")
        if (refusal := self._results[request_id]) is not None:
            raise Refusal(refusal.tag, refusal.why, refusal.advice)

    def _choose(self) -> Action | None:
        return None if self._asked is None else partial(self._run, *self._asked)

    def _run(self, request_id: bytes, asked: AcceptChannels) -> Job[None]:
        try:
            yield from self._try(asked)
            self._shelf.put(self.setting, _KEY, is_open=True)
            self._results[request_id] = None
        except Refusal as refusal:
            self._results[request_id] = refusal
        finally:
            self._asked, self._tried = None, None
            self._results = dict(list(self._results.items())[-_REMEMBERED:])

    def _try(self, asked: AcceptChannels) -> Job[None]:
        wallet = self._wallet
        if not asked.address:
            self._tried = Setting(is_off=True, address=self.setting.address, bind=self.setting.bind)
            context = wallet.context
            yield from context.wait(
                lambda: context.listens == (context.fixed_listen or self.bind()), LISTEN_MS
            )
            return
        requests.check_address(asked.address)
        yield from wallet.context.wait(lambda: wallet.log.is_working, MEMBERS_WAIT_MS)
        if (refusal := members_obstacle(wallet)) is not None:
            raise refusal
        if offer_rule(wallet) is not None:  # just after a start, members have yet to find the wallet's coins
            yield from wallet.context.wait(
                lambda: wallet.members.missing_sats(1) is not None, MEMBERS_WAIT_MS
            )
        yield from self._listen(asked) if asked.peer is None else self._call(asked.peer, asked.address)

    def _listen(self, asked: AcceptChannels) -> Job[None]:
        context = self._wallet.context
        if context.fixed_listen and asked.bind not in ("", context.fixed_listen):
            reason = f"the host's config.yaml has `lightning_listen: {context.fixed_listen}`"
            raise Refusal(
                Trouble.CANNOT_LISTEN, f"{reason}", "leave out --bind, or remove that line and restart"
            )
        bind = context.fixed_listen or asked.bind or self.setting.bind or asked.address
        requests.check_address(bind)
        self._tried = replace(
            self.setting,
            is_off=False,
            address=asked.address,
            bind="" if context.fixed_listen else bind,
            listens_since_ms=context.turn.now.wall_ms,
        )
        context.listen_failure = ""
        yield from context.wait(lambda: context.listens == bind or context.listen_failure, LISTEN_MS)
        if context.listens != bind:
            raise self._listen_failure()

    def _call(self, peer: bytes, address: str) -> Job[None]:
        context, peers, rule = self._wallet.context, self._wallet.peers, offer_rule(self._wallet)
        if peer == context.node_id:
            raise Refusal(Trouble.BAD_REQUEST, "the peer's node id is the host's own")
        if rule is not None and rule.peers is not None and peer not in rule.peers:
            raise Refusal(
                Trouble.NO_OFFERS, "this peer may not open channels", "name it in channels.accept.from"
            )
        until_ms = context.turn.now.wall_ms + _CALL_MS
        self._tried = replace(self.setting, is_off=False, called=(peer, address), called_until_ms=until_ms)
        peers.failures.pop(peer, None)
        yield from context.wait(lambda: peers.connection(peer) or peer in peers.failures, CONNECT_MS)
        yield from context.wait(lambda: peers.connection(peer), REDIAL_MS)
        if (connection := peers.connection(peer)) is None:
            for hosted in self._wallet.channels.values():
                if hosted.needs_peer and hosted.note.peer == peer and hosted.note.address:
                    raise unreachable(hosted)  # a channel's address comes first
            reason = f"cannot reach the peer at {address} ({peers.failures.get(peer, 'no answer')})"
            raise Refusal(Trouble.PEER_UNREACHABLE, f"{reason}", "check that it runs, and its address")
        connection.check_features()

    def _listen_failure(self) -> Refusal:
        reason = self._wallet.context.listen_failure or "the host has not begun to listen; check its log"
        return Refusal(Trouble.CANNOT_LISTEN, reason)
