"""Starts a loop out when the channels can receive too little, if service.yaml asks for that.

A loop out is stored before anything is paid, and the stored ones decide whether another may start, so a crash
neither repeats one nor shortens a pause.
"""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from itertools import takewhile

from assent._client.channels.loop_out.findings import AUTO_KEY, FAILING
from assent._client.channels.loop_out.results import LoopOut, LoopOutStatus, list_loop_outs
from assent._client.channels.loop_out.starting import LoopWish, start_loop_out
from assent._client.channels.overview import channel_wallet_ids, fetch_channel_wallet
from assent._client.datadir.records import wallets_of_client
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.order import Order
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.loop_out_config import LoopOutConfig
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import Progress, ignore
from assent.service.events import LoopOutsChecked, LoopOutStarted
from cluster.errors import ConfigError, Refused
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase

__all__ = ["is_short", "keep_receivable", "may_follow", "start_if_due"]

_LOOK_EVERY_S, _REGTEST_LOOK_EVERY_S, _LONGEST_RETRY_S = 60.0, 2.0, 3600.0
_QUIET_TRIES = 2
_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS = 3_600_000, 7 * 86_400_000


def keep_receivable(
    progress: Progress, datadir: DataDir, keys: ConnectionKeys, config: LoopOutConfig
) -> None:
    """Call `start_if_due` for ever, and less often while it fails."""
    retry = Retry(_LONGEST_RETRY_S)
    while True:
        time.sleep(_REGTEST_LOOK_EVERY_S if datadir.network == "regtest" else _LOOK_EVERY_S)
        try:
            if (started := start_if_due(datadir, keys, config)) is not None:
                progress(LoopOutStarted(started.id[:12]))
            retry = Retry(_LONGEST_RETRY_S)
        except Exception as error:
            retry.postpone()
            retry.report(progress, ServiceTrouble.of("automatic loop out", error))
        progress(LoopOutsChecked("", (FAILING,) if retry.tries > _QUIET_TRIES else ()))
        retry.wait()


def start_if_due(datadir: DataDir, keys: ConnectionKeys, config: LoopOutConfig) -> LoopOut | None:
    """Start a loop out and return it, or return None if none is due. Raise ClusterError if one cannot start."""
    with opened(datadir, "client") as party:
        client = ClientSession(ignore, party, keys, wallets_of_client(party))
        names = [name for name in channel_wallet_ids(client.book) if config.wallet in ("", name)]
        if len(names) != 1:
            raise ConfigError(
                "set `wallet` under `loop_out` in service.yaml to a channel wallet", code="no-channel-wallet"
            )
        with open_wallet(ignore, datadir, KnownWallet.of(client.book.wallets[names[0]]), party) as wallet:
            wallet.ledger.catch_up()
            # The host is asked last, so that its balances include every loop out that has ended.
            if not may_follow(list_loop_outs(wallet.ledger), wallet.ledger.now_ms()):
                return None
            if not is_short(fetch_channel_wallet(datadir, keys, names[0]).channels, config.below_sats):
                return None
            wish = LoopWish(config.amount_sats, config.provider, max_cost_sats=config.max_cost_sats)
            order = Order(PaymentKind.INVOICE, key=AUTO_KEY + os.urandom(8).hex(), front_end="service")
            return start_loop_out(PaymentCommand(wallet, lambda: client), wish, order)[0]


def may_follow(loops: Sequence[LoopOut], now_ms: int) -> bool:
    """Return True if another loop out may follow these. Raise Refused after a loss."""
    if not all(loop.final for loop in loops):
        return False
    loops = sorted(loops, key=lambda loop: loop.ended_ms or 0, reverse=True)
    failed = list(takewhile(lambda loop: loop.status is not LoopOutStatus.DONE, loops))
    if lost := next((loop for loop in failed if loop.status is LoopOutStatus.LOST), None):
        raise Refused(
            f"loop out {lost.id[:12]} was paid and brought no coins, so no more start by themselves until "
            "`assent channel loop-out` has succeeded",
            code="loop-claim-lost",
        )
    pause_ms = min((_FIRST_PAUSE_MS << len(failed)) // 2, _LONGEST_PAUSE_MS)
    return not failed or now_ms >= (failed[0].ended_ms or 0) + pause_ms


def is_short(channels: Sequence[Channel], below_sats: int) -> bool:
    """Return True if the peers' certified balances, beyond their reserves of 1 %, are below `below_sats`.

    What can be received now is no measure: it also falls when a peer is away, which no loop out mends.
    """
    usable = [it for it in channels if it.is_certified and it.phase is ChannelPhase.OPEN]
    room_sats = sum(max(0, (it.theirs_sats or 0) - it.sats // 100) for it in usable)
    # An open HTLC may yet end on the peer's side. Anybody could otherwise cause a cost by holding one.
    room_sats += sum(htlc.msat for it in usable for htlc in it.htlcs) // 1000
    return bool(usable) and room_sats < below_sats and not any(it.renewal for it in channels)
