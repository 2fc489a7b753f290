"""Audit rule N6 for channels: no commitment of ours was both exited with and revoked.

The peer can take a whole channel if it holds the secret of a commitment that was published.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

from cluster.audit.record_logs import Entry, RecordLog
from cluster.audit.report import Finding, Result
from cluster.audit.run import Run
from cluster.records.channel_payloads import event_in
from cluster.wallets.channel_wallet import channel_spec
from lightning.group import certifying_quorum
from lightning.log.certificates import vouches
from lightning.log.events import Acknowledged, Certified, LockOpened
from lightning.log.state import Channel
from lightning.log.steps import Certificate


@dataclass(slots=True)
class _Claims:
    """What the members of one wallet stored about its channels."""

    w: int
    openings: defaultdict[tuple[bytes, int, int], dict[str, tuple[str, int]]] = field(
        default_factory=lambda: defaultdict(dict)
    )
    """By channel, commitment and exit lock: the file and record of each member that opened the lock."""
    revoked: defaultdict[bytes, dict[str, int]] = field(default_factory=lambda: defaultdict(dict))
    """By channel and member, the number of the newest commitment that it holds to be revoked."""
    last: dict[str, Acknowledged] = field(default_factory=dict)
    """By member, its last acknowledgement so far."""

    def add(self, chain: RecordLog, entry: Entry) -> None:
        """Note a member's record. Raise ValueError if its payload is malformed."""
        match event_in(entry.body, self.last.get(chain.name)):
            case Acknowledged() as acknowledged:
                self.last[chain.name] = acknowledged
            case Certified(state=state, certificate=certificate):
                for channel in state.channels:
                    known, number = self.revoked[channel.id], _newest_revoked(channel, certificate, self.w)
                    known[chain.name] = max(number, known.get(chain.name, -1))
            case LockOpened(channel=channel) if channel.ours:
                key = channel.id, channel.ours[-1].number, channel.ours[-1].signers.exit_lock.number
                self.openings[key][chain.name] = chain.file, entry.height
            case _:
                pass


def check_exits(run: Run, result: Result) -> None:
    """Report each commitment whose exit lock t members opened, and that more than f members hold to be revoked."""
    for wallet_id, wallet in run.wallets.items():
        charter, spec = wallet.charter, channel_spec(wallet.charter)
        if spec is None:
            continue
        claims = _Claims(certifying_quorum(charter.t, charter.n, spec.f))
        for chain in run.of_role("node"):
            _read(chain, wallet_id, claims, result)
        for (channel_id, number, _), openers in claims.openings.items():
            result.checked += len(openers)
            witnesses = sum(newest >= number for newest in claims.revoked[channel_id].values())
            if len(openers) >= charter.t and witnesses > spec.f:
                file, height = next(iter(openers.values()))
                text = f"opened the exit lock of commitment {number} of channel {channel_id.hex()}, which is revoked"
                result.findings.append(Finding(" and ".join(openers), file, text, height))


def _read(chain: RecordLog, wallet_id: bytes, claims: _Claims, result: Result) -> None:
    for entry in (entry for entry in chain.entries if entry.wallet_id == wallet_id):
        try:
            claims.add(chain, entry)
        except ValueError:
            result.findings.append(
                Finding(chain.name, chain.file, "a record about channels is malformed", entry.height)
            )


def _newest_revoked(channel: Channel, certificate: Certificate, w: int) -> int:
    """Return the number of our newest commitment whose secret this certified state releases, or -1."""
    if len(channel.ours) == 2 and not channel.must_close and vouches(certificate, channel.id) >= w:
        return channel.ours[0].number
    return -1 if channel.revoked_lock is None else channel.revoked_lock.number
