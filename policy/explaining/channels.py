"""Describes a profile's `channels:` section, and the reference for it."""

from __future__ import annotations

from collections.abc import Iterator

from policy.explaining.channel_rules import AT_THE_VERDICT, FOR_CLAIMS, IN_THE_LOG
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

_KEYS = (
    ("dealers", "the roster names of the devices that may deal books, each with the most that its channels may hold",
     "required: `{laptop: 0.5btc}`"),
    ("book_bits", "the largest book, 9 to 24; a member stores up to 2^bits commitments for its channel", ""),
    ("max", "the most for one channel, whoever funds it", "required: `0.16btc`"),
    ("total", "the most for all channels together, whoever funds them", "none, which on mainnet allows no channel"),
    ("funding", "the budget for the channels that we fund", "required: `{window: 7d, sum: 0.5btc}`"),
    ("accept", "the channels that peers may open: `{from: anyone, min: 100_000sat, count: 9, window: 7d}`; `from` can "
     "list `node:KEY` instead", "nobody"),
    ("peer_delay", "the fewest blocks that the peer's coins wait after its forced close, up to 2,016", ""),
    ("our_delay", "the most blocks that our coins wait after our forced close", ""),
    ("reserve", "the most that a peer may make us keep in a channel", ""),
    ("commitment_rate", "the highest fee rate at which a channel opens or pays, up to `100sat/vB`", ""),
    ("exit_rate", "the fee rate at which the wallet's coins must be able to pay every forced close", ""),
    ("close_fee", "the most that we pay for a mutual close", ""),
    ("opened_by", "the clients that may open channels", ""),
    ("closed_by", "the clients that may close channels, also by force", ""),
    ("payments", "`{fee: 10sat, fee_share: 3%, blocks: 2016}`: a payment's fee cap is at most `fee` plus `fee_share` "
     "of its amount, and its HTLCs expire within `blocks`", ""),
)  # fmt: skip

_HEAD = """\
## Channels

Without a `channels` section, a node approves no new channel; those that exist can still be closed.
A new channel wallet starts with the built-in policy `channels`, unless the node's own policy has this section.
The [dealer is trusted](../security/lightning-threats.md#the-trusted-dealer) while it deals.
No outsider has reviewed the [cryptography](../internals/channels.md).

"""

_BODY = """\
Caps and counts are for the whole wallet, and a proposal counts from a member's verdict on.
If w of n members must approve and f may be hostile, each allows (w-f)/(n-f) of them, and always one channel of a peer.
The sections of a profile and of its base both apply.
Adding or removing the section loosens a profile.
So does any change of `exit_rate`, which also limits claims' fees.
On mainnet, so does writing the first `total` after the wallet is made.
Lowering or removing it stops only new channels.

A funding transaction is also an ordinary spend, with deny rules, tiers, budgets and intents.
A tier can tell it by `funds_channel: true`, and a test case by `channel: true`.
While a channel needs an exit coin, w members sign each spend, and all n if another spend is still unconfirmed.
Freezes, suspensions and `receive_only` stop our openings, but no forced close.

### Payments through channels

A payment is an ordinary request to `node:KEY` or `offer:ID`,
with deny rules, tiers, people, grants, budgets, intents and freezes.
A tier can tell it by `by_channel: true`.
Its fee is its fee cap, and fractions of a sat are rounded up.

- It has no coins: `coins_only` and `coins_any` fail, and its number of coins, their age and its fee rate are 0.
  An intent's coin is ignored.
  The rules about transactions, `limits.fee.min` and the limits on fee rates do not apply.
- A balance is the wallet's on chain, without its channels.
- A member books the amount and the fee cap with its verdict, until the log shows what was sent.
  A failure costs nothing.
- Budgets count payments and transactions together, by the minute.
  One with `per: kind` counts each apart, and a member allows (w-f)/(n-f) of it for payments:
  all in a 2-of-3, two thirds in a 3-of-4.
- Fees do not count against a node's grant, but may total at most that sum again, or 1,000sat if that is more.
  A member allows (w-f)/(n-f) of that.
- An offer's grant is charged amounts and fees under every tier.
  Once an offer has had one, a payment that none covers also asks the owner.
- A condition that names the signer of an offer's invoice as `node:KEY` is undecidable: it restricts, freezes and
  notifies, but approves nothing.
- A grant replaces an owner's approval only for a cap of at most 10sat plus 3%.
  It can be used up exactly while every member approves.
  In a 3-of-4, a payment without one member uses 1.5 times its amount.
- A rejection covers every order for the same payment hash, and an approval only the order that was shown.

In a test case, `by_channel: true` makes `pay` such a payment and `fee` its cap, also in `spent`; `swap` gives its
`timeout`, `expired` and `twice`.

"""


def channel_sentences(rule: ChannelRule) -> list[str]:
    """Describe the section in plain sentences."""
    return [sentence.format(**rule.words()) for sentence in _SENTENCES]


def channel_reference() -> Iterator[str]:
    """Yield the part of the policy reference about channels, as Markdown."""
    defaults = ChannelRule((), 0, 0, 0).words()
    yield f"{_HEAD}| in `channels` | meaning | default |\n| --- | --- | --- |\n"
    yield from (f"| `{key}` | {meaning} | {default or defaults[key]} |\n" for key, meaning, default in _KEYS)
    yield f"\n{_BODY}"
    for title, rules in (
        ("at the verdict", AT_THE_VERDICT),
        ("of the log", IN_THE_LOG),
        ("for claims", FOR_CLAIMS),
    ):
        yield f"### Channel rules {title}\n\n| tag | rule | if it refuses |\n| --- | --- | --- |\n"
        yield from (f"| `{tag}` | {rule.demands} | {rule.advice} |\n" for tag, rule in rules.items())
        yield "\n"
