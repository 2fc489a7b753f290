"""What opening a channel needs whichever side funds it."""

from __future__ import annotations

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.peers import Connection, SignerNonces, Talk
from cluster.features.channels.host.troubles import Trouble, Violation, blaming_peer, shown
from cluster.features.channels.host.updating import signing
from lightning.bolt3 import wire_channel_id
from lightning.log.mutual import is_closing_script
from lightning.log.opening import check_peer
from lightning.log.state import Proposal
from lightning.log.steps import Fund, Offered, Rename, Step, Take
from lightning.log.tags import Tag
from lightning.terms import Side
from lightning.values import Refusal
from lightning.wire import messages as wire
from lightning.wire.features import CHANNEL_TYPE, feature_bits
from lightning.wire.fields import Message

PEER_REPLY_MS = 60_000

LND_ADVICE = "open it with `lncli openchannel --private --channel_type taproot`"

Terms = wire.OpenChannel | wire.AcceptChannel


def interrupted(why: str = "the connection to the peer ended") -> Refusal:
    """Return the refusal for an opening that cannot be resumed."""
    return Refusal(Trouble.INTERRUPTED, f"{why} before the channel was agreed", "open it again")


def expect[M: Message](hosted: Hosted, kind: type[M], *talks: Talk, most_ms: int = PEER_REPLY_MS) -> Job[M]:
    """Return the next message of the first talk, which must be of this kind. The peer's error may come in any."""
    first = talks[0]

    def has_news() -> bool:
        is_over = not first.connection.is_open or hosted.note.is_cancelled
        return is_over or bool(first.inbox) or any(talk.trouble for talk in talks)

    yield from hosted.wallet.context.wait(has_news, most_ms)
    if not first.inbox:
        check_alive(hosted, *talks)
        raise Refusal(Trouble.PEER_UNREACHABLE, f"the peer did not answer within {most_ms // 1000} s")
    message = first.inbox.popleft()
    if not isinstance(message, kind):
        raise Violation(f"the peer sent {type(message).__name__} instead of {kind.__name__}")
    return message


def check_alive(hosted: Hosted, *talks: Talk) -> None:
    """Raise Refusal if the client, the peer or the connection has ended an opening."""
    if hosted.note.is_cancelled:
        raise Refusal(Trouble.CANCELLED, "the channel was cancelled before it was funded")
    for talk in talks:
        if talk.trouble is not None:
            raise talk.trouble
    if not talks[0].connection.is_open:
        raise talks[0].warning or interrupted()


def side_of(hosted: Hosted, proposal: Proposal, terms: Terms) -> Side:
    """Return the peer's keys and limits. Raise Violation, with value and limit, unless they are acceptable."""
    if feature_bits(terms.channel_type or b"") != feature_bits(CHANNEL_TYPE) or terms.nonce is None:
        bits = sorted(feature_bits(terms.channel_type or b""))[:8]
        raise Violation(
            f"the peer's channel type has the bits {bits}, and only simple Taproot (bit 80 alone) is supported",
            Tag.SAFE_TYPE,
            "" if proposal.we_fund else LND_ADVICE,
        )
    side = Side(wire.keys_of(terms), wire.limits_of(terms))
    with blaming_peer():
        check_peer(hosted.wallet.group, proposal, side, terms.first_point)
    return side


def upfront_script(terms: Terms) -> bytes:
    """Return the script to which the peer binds its close, or nothing. Raise Violation if no close could pay it."""
    if terms.upfront_script and not is_closing_script(terms.upfront_script):
        raise Violation("the peer's upfront shutdown script is not allowed by BOLT 2", Tag.MUTUAL_DESTINATION)
    return terms.upfront_script or b""


def first_nonces(hosted: Hosted) -> Job[SignerNonces]:
    """Return the nonces for our commitment 0. The peer signs at once, so signers without one are replaced now."""
    for _ in range(hosted.wallet.group.n):
        if (nonces := (yield from signing.exit_nonces(hosted))) is not None:
            return nonces
        yield from hosted.wallet.log.commit(Rename(hosted.id, hosted.next_signers()))
    raise interrupted("members gave no nonces")


def presign_first(hosted: Hosted, offered: Offered, nonces: SignerNonces, *before: Step) -> Job[Take]:
    """Return the `take` of our commitment 0. BOLT 2 has no way to replace its nonce, so a failure is final."""
    try:
        return (yield from signing.presign(hosted, offered, nonces, *before))
    except Violation:
        raise
    except Refusal as refusal:
        raise interrupted(f"a member could not sign ({refusal.reason[:200]})") from None


def sign_first(hosted: Hosted, peer_nonce: bytes) -> Job[signing.PsigWithNonce]:
    """Return our signature of the peer's commitment 0, by other signers if the first ones fail."""
    for _ in range(hosted.wallet.group.n):
        try:
            return (yield from signing.sign_theirs(hosted, peer_nonce))[0]
        except Refusal:
            continue
    return (yield from signing.sign_theirs(hosted, peer_nonce))[0]


def first_talk(connection: Connection, fund: Fund) -> Talk:
    """Return the talk under the channel's final id. The connection that opens a channel does not reestablish it."""
    talk = connection.talk(wire_channel_id(fund.txid, fund.vout))
    talk.has_greeted = True
    return talk


def decline(talk: Talk, refusal: Refusal) -> None:
    """Tell the peer that the opening is over. It learns what was wrong with its own messages, but not our policy."""
    if talk.trouble is None:
        text = shown(refusal).reason if isinstance(refusal, Violation) else f"declined ({refusal.tag})"
        talk.send(wire.Error(talk.channel_id, text.encode()))
        talk.halt(refusal)
