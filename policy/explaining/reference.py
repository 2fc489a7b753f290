"""Generates the policy language reference: `python -m policy.explaining.reference > docs/reference/policy.md`."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable
from itertools import groupby

from policy.explaining.channel_rules import AT_THE_VERDICT, FOR_CLAIMS, IN_THE_LOG
from policy.explaining.reference_text import (
    ACTIONS,
    BAD_DAYS,
    CASES,
    CHANNEL_USE,
    CHANNELS,
    EXAMPLE,
    HEAD,
    JUDGEMENT,
    LATER,
    ORACLES,
    PLACES,
    PROOFS,
    RULES,
    SWAPS,
    UNITS,
)
from policy.judging.registry import TAGS
from policy.judging.when.condition import LIMITS, Condition
from policy.judging.when.when_amounts import AMOUNTS
from policy.judging.when.when_coins import COINS
from policy.judging.when.when_paying import PAYING
from policy.judging.when.when_people import PEOPLE
from policy.judging.when.when_times import TIMES
from policy.judging.when.when_ways import WAYS
from policy.profile.channels import ChannelRule
from policy.profile.profile import SCHEMA
from policy.profile.setting import SETTINGS, Setting
from policy.profile.units import COUNT, DURATION, RATE, SATS, SHARE, VSIZE

_KEYS = (
    ("`schema`", f"the version of the language: {SCHEMA}"),
    ("`name`", "the profile's name: lower-case letters, digits, `-` and `_`"),
    ("`network`", "mainnet, testnet4, signet or regtest; an address of another network is an error"),
    ("`extends`", "the name of a base profile, which this one [can only tighten](#extending-a-profile)"),
    (
        "`zone`",
        "the time zone for days, hours, dates and calendar windows, such as `Europe/Berlin` or `UTC`",
    ),
    (
        "`evil_nodes`",
        "the number of malicious nodes that [budgets must withstand](#the-wallets-limit-and-this-nodes-part)",
    ),
    ("`receive_only`", "`true` refuses every spend"),
    (
        "`leaves`",
        "the names of the recovery leaves that this node may sign with; the default is `none`",
    ),
    ("`lists`", "named lists of destinations, such as `friends: [ADDRESS, own]`"),
    ("`coins`", "named lists of coins; those in `frozen` are never spent"),
    ("`baseline`", "stricter [settings](#settings) for the checks that every transaction must pass"),
    (
        "`limits`",
        "limits on every spend; `amount` and `velocity` are required, and may be `unlimited`",
    ),
    (
        "`limits.velocity`",
        "budgets as [windows](#windows), such as `- {window: 24h, sum: 1btc, count: 5}`",
    ),
    ("`limits.swaps`", "enables paying [Lightning invoices](#lightning-invoices) by swaps"),
    ("`intents`", "`required`, or `{from: [DEVICE, ...]}`: every spend needs a signed [intent](#intents)"),
    ("`deny`", "a list of rules, each of which can only refuse"),
    ("`tiers`", "an ordered list of rules; the first match decides"),
    (
        "`rescue`",
        "`{to: ADDRESS, fee: 500_000sat}`: where all funds may go [in an emergency](#freezes-and-rescues)",
    ),
    (
        "`freeze`",
        "`{by_others_up_to: 72h}`: how long other nodes and approvers may freeze a wallet here; default 72h",
    ),
    ("`drills`", "`{a_day: 10}` or `none`: how many drills a day this node takes part in; default 10"),
    ("`proofs`", "who must approve a signed text, written as a tier's `ask`; see [below](#proofs)"),
    ("`change`", "the approvals and the delay needed to replace this profile with a looser one"),
    ("`chain`", "the oracles that a node without a chain backend believes; see [below](#oracles)"),
    ("`channels`", "enables Lightning channels in a channel wallet; see [below](#channels)"),
    ("`tests`", "[test cases](#test-cases) with their expected verdicts; `assent policy test` runs them"),
)

_RULE = (
    ("`name`", "both", "a unique name, which reasons cite"),
    ("`when`", "both", "a mapping of conditions, all of which must hold"),
    ("`unless`", "both", "a mapping of conditions; if all of them hold, the rule does not apply"),
    (
        "`limits`",
        "tiers",
        "conditions marked * below; a spend that matches the tier and violates one is refused",
    ),
    (
        "`then`",
        "both",
        "the action; a deny rule can only `refuse` (the default) or `freeze`",
    ),
    ("`quorum`", "tiers", "requirements on the nodes that sign together"),
    ("`notify`", "both", "`true` notifies the owner whenever the rule matches a spend"),
    (
        "`unlocked`",
        "tiers",
        "`true` lets the owner approve without the passphrase, from a terminal opened with `assent unlock`",
    ),
)

_ACTION = (
    ("`approve`", "approve at once"),
    ("`grant`", "approve if a grant signed by the owner covers the spend; otherwise refuse"),
    (
        "`ask`",
        "approve after manual approval; its keys are `owner`, `people`, `distinct`, `within` and `match`",
    ),
    (
        "`ask: owner`",
        "this node's owner must approve; this applies if nobody else is named, or with `owner: true`",
    ),
    ("`people`", "the number of approvers needed from each role, such as `{treasurer: 2}`"),
    ("`distinct`", "the total number of different approvers needed, however many roles each has"),
    ("`within`", "how long an approval is valid; by default, as long as the request is open"),
    ("`match`", "`true`: the owner must also enter the number shown on the requesting device"),
    (
        "`wait`",
        "approve after a delay, such as `{delay: 24h, expires: 72h, cancel: [audit]}`; all rules then run again",
    ),
    ("`delay`", "the length of the delay, from when this node first delayed the spend"),
    ("`expires`", "when the spend expires, from the same moment; by default, only with its request"),
    ("`cancel`", "the roles whose rejection cancels the spend; the owner can always cancel"),
    ("`refuse`", "refuse the spend"),
    ("`freeze`", "refuse, and freeze this wallet here until the owner runs `assent thaw`"),
)

_QUORUM = (
    ("`nodes`", "the minimum number of signing nodes; never fewer than the wallet's threshold"),
    ("`roles`", "a node of each of these roles must sign"),
    (
        "`or_after`",
        "`roles` need not sign a request of this age, such as `3d`; "
        "if a node of one of them refuses the spend, the wait ends and the request is refused",
    ),
    (
        "`never_only`",
        "the signers must not all have these roles; one set such as `[phone, offline]`, or a list of sets; "
        "a node that joined later counts in every set until a `quorum` or `change` of the policy names it",
    ),
    ("`policies`", "a signing node of this role must use one of these policies: `{home: DIGEST}`"),
)

_RESCUE = (
    ("`to`", "addresses of another wallet, or lists of them; not `own`, not `anyone`"),
    ("`fee`", "the highest fee of a rescue"),
    ("`then`", "the action, `ask` by default; it must always ask the owner"),
)

_CHANGE = (
    ("`nodes`", "the owners of the nodes with these roles must agree"),
    ("`people`", "this many approvers of each role must agree"),
    ("`cooldown`", "the delay, counted from the proposal; 24h if the profile has no `change`"),
    (
        "`cancel`",
        "roles that may cancel the change, besides those who must agree and this node's owner; "
        "`any-node` stands for all nodes, also later ones",
    ),
    (
        "`or_after`",
        "the delay of a change of members that somebody rejects, or that lacks one of these approvals; "
        "14d by default, and never below `cooldown`; it never lets a policy change through",
    ),
    (
        "`payees`",
        "a list to which [one proposal](../guides/write-a-policy.md) adds a payee on all nodes, after these consents "
        "and the cooldown; the owner must consent too, unless two of those who must agree have; only the `pays_only` "
        "of tiers may use the list, and a base must have this key too",
    ),
    (
        "`amounts`",
        "with `true`, one proposal changes amounts and payment counts without this node's owner, once two of those "
        "who must agree have, and the cooldown has passed; a base must have this key too",
    ),
)

_CONDITIONS = (
    ("Recipients", PAYING),
    ("Amounts and fees", AMOUNTS),
    ("Time, the chain, and locks", TIMES),
    ("Inputs", COINS),
    ("People", PEOPLE),
    ("Spending path", WAYS),
)
"""The groups of conditions, each with its heading."""

_ONLY_NAMED = {"baseline", "intents", "swaps"}
"""The groups of tags that an honest client rarely meets. The page leaves their rules to `assent policy explain`."""

_CHANNELS = (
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


def reference() -> str:
    """Return the reference page as Markdown."""
    parts = [
        "# The policy language\n\n<!-- Made by `make docs` from the registry; a test compares. Do not edit. -->\n\n",
        f"{HEAD}```yaml\n{EXAMPLE}```\n\n",
        JUDGEMENT,
        "## How values are written\n\nEvery number has its unit, is exact, and is never zero.\n",
        "`0.5 BTC`, `500,000 sats` and `24 hours` are also accepted.\n",
        "Ambiguous numbers, such as `1,500btc` and `0,005btc`, are rejected.\n\n",
        _table(
            ("kind", "written"), [(u.name, u.example) for u in (SATS, RATE, SHARE, DURATION, VSIZE, COUNT)]
        ),
        f"{UNITS}## Keys of a profile\n\n",
        _table(("key", "meaning"), _KEYS),
        "## Rules\n\n" + RULES,
        _table(("key", "of", "meaning"), _RULE),
        "### Actions\n\n",
        _table(("in `then`", "meaning"), _ACTION),
        ACTIONS,
        "### Quorum requirements\n\n",
        _table(("in `quorum`", "meaning"), _QUORUM),
        "## Conditions\n\nConditions marked * may also appear in a tier's `limits`.\n",
        "Those on the balance, confirmations and blocks need a chain backend or [oracles](#oracles).\n"
        "A refusal cites a condition's tag if that condition kept a tier from matching, or is a violated limit.\n\n",
        *_conditions(),
        PLACES,
        "## Settings\n\nBaseline settings can only be made stricter than their defaults.\n"
        "The exceptions are `max_inputs`, up to 1,700, and `max_outputs`, up to 3,200.\n\n",
        _table(("setting", "meaning", "default", "stricter"), (_setting(setting) for setting in SETTINGS)),
        LATER,
        ORACLES,
        SWAPS,
        CHANNELS,
        _table(("in `channels`", "meaning", "default"), _channel_keys()),
        CHANNEL_USE,
        BAD_DAYS,
        _table(("in `rescue`", "meaning"), _RESCUE),
        PROOFS,
        "## Changing a profile\n\nA tighter profile applies at once.\n"
        "Any other change is a loosening, and must satisfy the active profile's `change` section.\n\n",
        _table(("in `change`", "meaning"), _CHANGE),
        CASES,
        "## Tags\n\nEach refusal cites one of these tags, or that of a [condition](#conditions).\n",
        "`assent policy explain TAG` describes any tag, and `assent explain ID` says what would change a verdict.\n",
        "Other parties learn only the tag, never the text.\n\n",
        *_tags(),
    ]
    return "".join(parts).rstrip("\n") + "\n"


def _table(head: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    lines = [head, tuple("---" for _ in head), *rows]
    return "".join(f"| {' | '.join(row)} |\n" for row in lines) + "\n"


def _conditions() -> Iterable[str]:
    for title, conditions in _CONDITIONS:
        yield f"### {title}\n\n"
        yield _table(("key", "holds when", "example", "tag"), map(_condition, conditions))


def _condition(condition: Condition) -> tuple[str, ...]:
    star = " *" if LIMITS in condition.places else ""
    return (f"`{condition.key}`{star}", condition.meaning, f"`{condition.example}`", f"`{condition.tag}`")


def _setting(setting: Setting[int]) -> tuple[str, ...]:
    default = "required" if setting.required else setting.show(setting.default)
    return (f"`{setting.key}`", setting.meaning, default, setting.stricter.value)


def _channel_keys() -> Iterable[tuple[str, ...]]:
    defaults = ChannelRule((), 0, 0, 0).words()
    return ((f"`{key}`", meaning, default or defaults[key]) for key, meaning, default in _CHANNELS)


def _tags() -> Iterable[str]:
    for group, tags in groupby((tag for tag in TAGS if tag.group != "conditions"), key=lambda tag: tag.group):
        yield f"### Tags: {group}\n\n"
        if group in _ONLY_NAMED:
            yield _listed(tag.name for tag in tags)
        else:
            yield _table(("tag", "rule"), ((f"`{tag.name}`", tag.checks) for tag in tags))
    yield "### Tags: channels\n\nFor these, `assent policy explain TAG` also says what to do.\n\n"
    for checked, rules in (
        ("when a member judges a request", AT_THE_VERDICT),
        ("on each update of a channel", IN_THE_LOG),
        ("when coins are claimed on chain", FOR_CLAIMS),
    ):
        yield f"Checked {checked}:\n{_listed(rules)}"


def _listed(tags: Iterable[str]) -> str:
    return textwrap.fill(", ".join(f"`{tag}`" for tag in tags), 118, break_on_hyphens=False) + ".\n\n"


if __name__ == "__main__":
    print(reference(), end="")
