"""Audit rule N7: every entry of a channel log is valid, the log never forked, and the members kept their promises."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import count
from math import inf

from msgspec.structs import replace

from cluster.features.audit.channels.exits import Exits
from cluster.features.audit.channels.log import ChannelLog, Place, spans
from cluster.features.audit.channels.machines import CoordinatorReplay, MemberReplay, Replay
from cluster.features.audit.report import Finding, Progress, Result, no_database
from cluster.features.audit.run import Run
from cluster.features.channels.protocol.group import group_of
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from lightning.group import Group
from lightning.values import Refusal

PROGRESS_EVERY = 2_000
"""The number of records between two reports of progress."""

_OF_LOG = frozenset({"channel-entry", "channel-state", "channel-opened", "channel-host"})


def every_entry(run: Run, progress: Progress) -> tuple[Result, Mapping[bytes, ChannelLog]]:
    """Check rule N7. Return the result, and each channel wallet's verified log."""
    result = Result("N7", "entries and acknowledgements")
    wallets = {key: wallet for key, wallet in run.wallets.items() if is_channel_wallet(wallet.charter)}
    logs = {key: ChannelLog(_all_epochs(run, key)) for key in wallets}
    chains = list(run.of_role("node", "coordinator"))
    total, done = sum(entry.wallet_id in logs for chain in chains for entry in chain.entries), count(1)
    for wallet_id, log in logs.items():
        exits = Exits(chains, wallet_id)
        replays = [
            (MemberReplay if it.role == "node" else CoordinatorReplay)(it, log, exits) for it in chains
        ]
        for replay in replays:
            for _ in _replay(replay, wallet_id, result):
                if (number := next(done)) % PROGRESS_EVERY == 0:
                    progress(number, total)
        name = f"wallet {wallets[wallet_id].charter.name}"
        result.checked += log.checked
        result.findings += (*_forks(run, log, name), *exits.findings())
        members = [replay for replay in replays if isinstance(replay, MemberReplay)]
        result.findings += _false_retirements(log, members)
        _check_stored(run, log, members, result)
        _report_gaps(log, name, result)
        _report_deletions(log, replays, name, result)
    result.gaps += [no_database(name) for name in run.missing("node")]
    return result, logs


def _all_epochs(run: Run, wallet_id: bytes) -> Group:
    """Return a wallet's first group, which knows those of all its share epochs."""
    first, *later = (group_of(wallet) for wallet in run.sharings.ever(wallet_id))
    # An epoch of a shape that channels do not allow is not among its own `sharings`.
    known = (group.bare for group in later if group.bare in group.sharings)
    return replace(first, sharings=(first.bare, *known)) if later else first


def _replay(replay: Replay, wallet_id: bytes, result: Result) -> Iterator[None]:
    """Pass a machine's records to its replay, and yield after each."""
    chain = replay.chain
    own = (
        row for row in chain.source.rows if row.record.wallet_id == wallet_id and row.record.kind in _OF_LOG
    )
    if last_gap := max((row.height for row in own if not row.record.content), default=0):
        replay.first_height = None
    for entry in (entry for entry in chain.entries if entry.wallet_id == wallet_id):
        place = Place(chain.name, chain.file, entry.height)
        try:
            if replay.first_height is None:
                faults = replay.seek(entry.body, place, may_begin=entry.height > last_gap)
            else:
                faults = replay.read(entry.body, place)
            result.findings += map(place.finding, faults)
        except ValueError:
            result.findings.append(place.finding("a record about channels is malformed"))
        except Refusal as refusal:
            result.findings.append(
                place.finding(f"stored an invalid state of the channels: {refusal.reason}")
            )
        yield


def _forks(run: Run, log: ChannelLog, name: str) -> Iterator[Finding]:
    """Yield each member that signed two acknowledgements for one height, and each height with two certificates."""
    for height, rivals in log.acks.items():
        first: dict[bytes, Place] = {}
        for member, place in (signed for members in rivals.values() for signed in members.items()):
            if member in first and (height, member) not in log.while_lost:
                text = f"acknowledged two entries at height {height}; the other is in {first[member]}"
                yield place._replace(party=run.roster.name_of(member)).finding(text)
            first.setdefault(member, place)
        if len(log.certified(height)) > 1:
            yield Finding(name, "all databases", f"two entries are certified at height {height}")


def _check_stored(run: Run, log: ChannelLog, members: Sequence[MemberReplay], result: Result) -> None:
    """Check that each member stored the entries for which other machines hold its acknowledgement."""
    for identity in dict.fromkeys(member.chain.identity for member in members):
        own, name = [it for it in members if it.chain.identity == identity], run.roster.name_of(identity)
        stored = set().union(*(member.acknowledged for member in own))
        first = max(inf if it.first_height is None else it.first_height for it in own)
        lacking = sorted(
            (height, signers[identity])
            for height, rivals in log.acks.items()
            for hashes, signers in rivals.items()
            if identity in signers and height > first and (height, hashes) not in stored
        )
        has_lost = any(member.has_lost_records for member in own)
        newest = max(member.promised.state.height for member in own)
        if has_lost or (lacking and lacking[0][0] > newest):
            log.incomplete.add(identity)
        if not lacking:
            continue
        (height, place), what = lacking[0], f"{len(lacking):_} of its acknowledgements"
        if has_lost:
            result.gaps.append(f"{name} has lost records, so its promises in {what} cannot be checked")
        elif height > newest:
            result.gaps.append(
                f"{name}: its database ends before {what}; it is an older copy, or was rolled back"
            )
        else:
            text = f"sent an acknowledgement of entry {height} that is not in its record log"
            result.findings.append(place._replace(party=name).finding(text))


def _false_retirements(log: ChannelLog, members: Sequence[MemberReplay]) -> Iterator[Finding]:
    for member in members:
        for height, unvouched in member.promised.unvouched.items():
            if (retired := log.retirements.get((member.chain.identity, height))) is not None:
                for channel_id in sorted(unvouched.difference(retired[0].listed)):
                    text = f"vouched in its retirement for channel {channel_id.hex()}, which it had to list"
                    yield retired[1]._replace(party=member.chain.name).finding(text)


def _report_gaps(log: ChannelLog, name: str, result: Result) -> None:
    if gaps := list(log.gaps()):
        result.gaps.append(f"{name}: no database has the channel log's certified entries {spans(gaps)}")
    result.notes.append(f"{name}: its channel log has {log.newest.height:_} certified entries")


def _report_deletions(log: ChannelLog, replays: Sequence[Replay], name: str, result: Result) -> None:
    for replay in (replay for replay in replays if replay.first_height != 0):
        log.has_deletions, first = True, replay.first_height
        rest = "has no whole state left" if first is None else f"is replayed from height {first:_}"
        result.gaps.append(f"{name}: {replay.chain.name} has deleted older history, and {rest}")
