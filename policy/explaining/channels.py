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
    ("forward", "lets peers [forward payments](#forwards-and-loop-outs) between listed channels", "off"),
    ("loop_out", "lets clients [loop out](#forwards-and-loop-outs) without an approval", "off"),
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
- A grant is charged amounts and fees, and an open payment its whole fee cap.
- An offer's grant is charged under every tier.
  Once an offer has had one, a payment that none covers also asks the owner.
- A condition that names the signer of an offer's invoice as `node:KEY` is undecidable: it restricts, freezes and
  notifies, but approves nothing.
- A grant replaces an owner's approval only for a cap of at most 10sat plus 3%.
  It can be used up exactly while every member approves.
  In a 3-of-4, a payment without one member uses 1.5 times its amount.
- A rejection covers every order for the same payment hash, and an approval only the order that was shown.

In a test case, `by_channel: true` makes `pay` such a payment and `fee` its cap, also in `spent`; `swap` gives its
`timeout`, `expired` and `twice`.

### Forwards and loop outs

Neither asks anybody, or uses a tier or a budget.
A freeze and `receive_only` stop both.
Deny rules, intents and the limits on one payment also apply to a loop out.
Each is on only if every `channels` section of a profile and its base has it.
Writing or widening either loosens a profile, and so does a lower fee for forwards.
`configs/routing.yaml` is an example.

| in `forward` | meaning | default |
| --- | --- | --- |
| `channels` | up to 64 channels, each with a range for our balance | required: `{ID: {min: 0sat, max: 0.02btc}}` |
| `open` | the most for all unfinished forwards together; each member allows all of it | required: `500_000sat` |
| `fee`, `fee_share` | a forward earns at least `fee` plus `fee_share` of what goes out | 1sat, 0.1% |

**A peer that delays our timeout, by pinning or replacement cycling, takes up to `open` each time.**
An id has all 64 digits that `assent channel show ID` prints, because a host could copy the start of one.
A renewed channel has a new id.

| in `loop_out` | meaning | default |
| --- | --- | --- |
| `providers` | the nodes that may sign the invoice | required: `[node:KEY]` |
| `open` | the most that is paid and not yet proven to be back on chain | required: `0.01btc` |
| `fee`, `fee_share` | one costs at most `fee` plus `fee_share` of its invoice | required: `2_000sat`, `1%` |
| `fees` | the budget for those costs: provider, routing cap and mining | required: `{window: 30d, sum: 50_000sat}` |
| `started_by` | the clients that may loop out | any client |
| `forgiven` | a time such as `2027-01-31 14:00 UTC`; once it has passed, older debts do not count | none |

**A stolen client gets `open` once, and `fees` in each window.**
A member allows (w-f)/(n-f) of both.
A new `forgiven` lets the thief take `open` again, so it loosens a profile.
Without `loop_out`, it judges a loop out as any other payment.

"""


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


def channel_reference() -> Iterator[str]:
    """Yield the part of the policy reference about channels, as Markdown."""
    defaults = ChannelRule((), 0, 0, 0).words()
    yield f"{_HEAD}| in `channels` | meaning | default |\n| --- | --- | --- |\n"
    yield from (f"| `{key}` | {meaning} | {default or defaults[key]} |\n" for key, meaning, default in _KEYS)
    yield f"\n{_BODY}"
    first_with_advice: dict[str, str] = {}
    for title, rules in (
        ("at the verdict", AT_THE_VERDICT),
        ("of the log", IN_THE_LOG),
        ("for claims", FOR_CLAIMS),
    ):
        yield f"### Channel rules {title}\n\n| tag | rule | if it refuses |\n| --- | --- | --- |\n"
        for tag, rule in rules.items():
            first = first_with_advice.setdefault(rule.advice, tag)
            yield f"| `{tag}` | {rule.demands} | {rule.advice if first == tag else f'as `{first}`'} |\n"
        yield "\n"
