"""Describes a profile's `channels:` section in plain sentences."""

from __future__ import annotations

from policy.profile.channels import ChannelRule

_SENTENCES = (
    "Books may be dealt by: {dealers}. A dealer that is hostile while it deals can take the channels that it dealt. "
    "No outsider has reviewed the cryptography of channels.",
    "A book has at most {book_bits} bits, which bounds what this node stores for its channel.",
    "A channel holds at most {max}, and this wallet funds at most {funding}.",
    "The cap on the sum of all channels is {total}. On mainnet, no channel opens without one.",
    "Except for one channel's size, this node counts its part of each cap: all in a 2-of-3, two thirds in a 3-of-4.",
    "Channels to this wallet may be opened by: {accept}.",
    "After a forced close, the peer's coins wait at least {peer_delay}, and ours at most {our_delay}.",
    "A peer may demand a reserve of at most {reserve}, and a channel pays at fee rates up to {commitment_rate}.",
    "The wallet keeps coins to close every channel by force at {exit_rate}. A mutual close costs it at most "
    "{close_fee}.",
    "A payment through channels may ask for {payments}.",
    "Channels are opened by {opened_by}, and closed by {closed_by}. No freeze or budget stops a forced close.",
)

_FORWARD = (
    "It forwards payments without asking, between these channels: {channels}.",
    "A forward must earn {fee} plus {fee_share}, and unfinished ones may total {open}; this node allows all of that.",
)

_LOOP_OUT = (
    "It approves loop outs without asking, outside all tiers and budgets, with these providers: {providers}.",
    "It lends at most {open} until it has proof that the coins came back. A loop out may cost {fee} plus {fee_share}, "
    "and all together {fees}.",
    "Loop outs are started by {started_by}, and it forgives {forgiven}.",
)


def channel_sentences(rule: ChannelRule) -> list[str]:
    """Describe the section in plain sentences."""
    texts = [sentence.format(**rule.words()) for sentence in _SENTENCES]
    for part, sentences, if_off in (
        (rule.forward, _FORWARD, "It forwards no payments."),
        (rule.loop_out, _LOOP_OUT, "It judges a loop out as any other payment."),
    ):
        if part is None:
            texts.append(if_off)
        else:
            texts += [
                *(sentence.format(**part.words()) for sentence in sentences),
                f"At risk: {part.risk()}.",
            ]
    return texts
