"""The `channels:` section: how it is read, compared, linted and explained, and what a thief could take with it."""

import json
import re
from dataclasses import replace

import pytest
from profiles.shipped import shipped, texts

from assent.cli.commands import run
from assent_migrations.previous_policies import PREVIOUS_POLICIES
from cluster.features.channels.signer.setup.policy import (
    channel_policy_lines,
    first_channel_policy,
    first_channel_texts,
)
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.signer.judge.profiles import Profiles, Texts
from lightning.book import BOOK_TAG
from lightning.claims import ClaimTag
from lightning.log.tags import Tag
from policy.comparing.diff import Direction, compare
from policy.explaining.channel_rules import RULES
from policy.explaining.prose import explain_profile
from policy.explaining.reference import reference
from policy.exposure.survey import CHANNELS_ASSUMED, survey
from policy.judging.lightning import channel_tags
from policy.judging.registry import TAGS
from policy.linting.profile import Severity, lint
from policy.profile.named_wallets import NamedWallet

TEXT = texts("channels").text
PEER = "node:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
ACCEPT = "  accept: {from: anyone, min: 100_000sat, count: 9, window: 7d}"
CHILD = "schema: 1\nname: mine\nnetwork: regtest\nextends: {}\nchange: {{cooldown: 48h}}\n"
SECTION = "channels: {dealers: {laptop: 1btc}, max: 0.01btc, funding: {window: 7d, sum: 1btc}}\n"
WALLET = b"w" * 32


def edited(old, new):
    assert old in TEXT
    return profile_of_texts(TEXT.replace(old, new, 1), "")


TIGHTER = [
    ("laptop: 0.5btc", "laptop: 0.4btc"),
    ("max: 0.16btc", "max: 0.15btc"),
    ("  close_fee:", "  total: 0.3btc\n  close_fee:"),
    ("7d, sum: 0.5btc", "7d, sum: 0.4btc"),
    ("7d, sum: 0.5btc", "8d, sum: 0.5btc"),
    (ACCEPT, ""),
    ("from: anyone", f"from: [{PEER}]"),
    ("min: 100_000sat", "min: 100_001sat"),
    ("count: 9, window: 7d", "count: 8, window: 7d"),
    ("count: 9, window: 7d", "count: 9, window: 8d"),
    ("peer_delay: 1008", "peer_delay: 1009"),
    ("our_delay: 2016", "our_delay: 2015"),
    ("reserve: 200_000sat", "reserve: 199_999sat"),
    ("commitment_rate: 10sat/vB", "commitment_rate: 9sat/vB"),
    ("close_fee: 20_000sat", "close_fee: 19_999sat"),
    ("{fee: 10sat,", "{fee: 9sat,"),
    ("fee_share: 3%", "fee_share: 2%"),
    ("blocks: 2016", "blocks: 2015"),
    ("  close_fee:", "  book_bits: 17\n  close_fee:"),
    ("  close_fee:", "  opened_by: laptop\n  close_fee:"),
    ("  close_fee:", "  closed_by: [laptop, desk]\n  close_fee:"),
]


@pytest.mark.parametrize(("old", "new"), TIGHTER)
def test_each_key_changes_the_digest_and_loosens_when_it_is_taken_back(old, new):
    ready, tighter = shipped("channels"), edited(old, new)
    assert tighter.digest != ready.digest
    assert compare(ready, tighter).direction is Direction.TIGHTER
    back = compare(tighter, ready)
    assert back.direction is Direction.LOOSER
    assert [change.path for change in back.changes] == ["channels"]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("laptop: 0.5btc", "thief: 0.5btc"),
        ("laptop: 0.5btc", "laptop: 0.1btc, thief: 0.1btc"),
        ("exit_rate: 25sat/vB", "exit_rate: 24sat/vB"),
        ("exit_rate: 25sat/vB", "exit_rate: 26sat/vB"),
    ],
)
def test_another_dealer_or_exit_rate_is_never_just_tighter(old, new):
    assert compare(shipped("channels"), edited(old, new)).direction is Direction.BOTH


def test_neither_adding_nor_removing_the_section_applies_at_once():
    solo, with_channels = shipped("solo"), profile_of_texts(texts("solo").text + SECTION, "")
    assert compare(solo, with_channels).direction is Direction.BOTH
    assert compare(with_channels, solo).direction is Direction.BOTH


def test_an_extension_can_only_add_limits():
    child = profile_of_texts(CHILD.format("channels") + SECTION, TEXT)
    assert [rule.max_sats for rule in child.channel_rules] == [1_000_000, 16_000_000]
    assert compare(profile_of_texts(CHILD.format("channels"), TEXT), child).direction is Direction.TIGHTER
    with pytest.raises(ValueError, match="channels: cannot allow"):
        profile_of_texts(CHILD.format("solo") + SECTION, texts("solo").text)


def capped(network, total, head=TEXT, base=""):
    line = "" if total is None else f"\n  total: {total}sat"
    text = head.replace("\nchannels:", f"\nchannels:{line}")
    return profile_of_texts(text.replace("regtest", network), base.replace("regtest", network))


@pytest.mark.parametrize(
    ("network", "low", "high"),
    [("mainnet", None, 1), ("mainnet", 1, 2), ("signet", 1, 2), ("signet", 2, None)],
)
def test_a_higher_total_loosens_and_on_mainnet_none_is_the_lowest(network, low, high):
    assert compare(capped(network, low), capped(network, high)).direction is Direction.LOOSER
    assert compare(capped(network, high), capped(network, low)).direction is Direction.TIGHTER


def test_on_mainnet_an_extension_that_writes_the_first_total_loosens():
    child = (
        CHILD.format("channels")
        + "channels:\n  dealers: {laptop: 1btc}\n  max: 1btc\n  funding: {window: 7d, sum: 1btc}\n"
    )
    before, after = (capped("mainnet", total, child, TEXT) for total in (None, 1))
    assert compare(before, after).direction is Direction.LOOSER


def test_on_mainnet_the_linter_warns_of_a_commitment_rate_that_full_mempools_exceed():
    def paths(profile):
        return [remark.path for remark in lint(profile) if remark.severity > Severity.NOTE]

    assert paths(capped("mainnet", 1_000_000)) == ["channels.commitment_rate"]
    profiles = Profiles(profile_of_texts, "mainnet")
    built_in = profiles.read(first_channel_texts(profiles, "mainnet", ("laptop",)))
    assert [path for path in paths(built_in) if path.startswith("channels")] == ["channels.total"]


def test_no_ready_policy_has_a_total_and_the_digest_is_that_of_release_11():
    assert shipped("channels").channels.total_sats is None
    assert (
        shipped("channels").digest.hex() == "fa7ba67792ccbb8255392e7d52e95fd9f7f34d3e0d6b30a8f45490da4e7ca681"
    )


def test_a_profile_without_the_section_has_the_digest_of_release_9():
    solo = profile_of_texts(PREVIOUS_POLICIES["solo"], "")
    assert solo.digest.hex() == "936b6b2f7d79580c25d9b5095b084417136d9e170dfd3a50846e8e112d38d6c4"


@pytest.mark.parametrize(
    ("old", "new", "path"),
    [
        ("{laptop: 0.5btc}", "{}", "dealers"),
        ("{laptop: 0.5btc}", "laptop", "dealers"),
        ("{laptop: 0.5btc}", "{Laptop: 0.5btc}", "dealers.Laptop"),
        ("{laptop: 0.5btc}", "{laptop: unlimited}", "dealers.laptop"),
        ("  max: 0.16btc", "", "max"),
        ("  close_fee:", "  total: unlimited\n  close_fee:", "total"),
        ("window: 7d, sum: 0.5btc", "sum: 0.5btc", "funding.window"),
        ("from: anyone", "from: [node:02ff]", "accept.from"),
        ("from: anyone", f"from: node:02{'00' * 32}", "accept.from"),
        ("count: 9, ", "", "accept.count"),
        ("peer_delay: 1008", "peer_delay: 1007", "peer_delay"),
        ("our_delay: 2016", "our_delay: 2017", "our_delay"),
        ("  close_fee:", "  book_bits: 25\n  close_fee:", "book_bits"),
        ("commitment_rate: 10sat/vB", "commitment_rate: 1sat/vB", "commitment_rate"),
        ("commitment_rate: 10sat/vB", "commitment_rate: 101sat/vB", "commitment_rate"),
        ("blocks: 2016", "blocks: 2017", "payments.blocks"),
        ("fee_share: 3%", "share: 3%", "payments.share"),
        ("  close_fee:", "  warn: [policy-channel-dealer]\n  close_fee:", "warn"),
    ],
)
def test_a_bad_section_is_refused_with_its_key(old, new, path):
    with pytest.raises(ValueError, match=rf"channels\.{path}\b"):
        edited(old, new)


@pytest.mark.parametrize(
    ("old", "new", "path"),
    [
        ("  close_fee:", "  total: 99_999sat\n  close_fee:", "channels.accept.min"),
        ("min: 100_000sat", "min: 1btc", "channels.accept.min"),
        ("reserve: 200_000sat", "reserve: 159_999sat", "channels.reserve"),
        ("commitment_rate: 10sat/vB", "commitment_rate: 9sat/vB", "channels.commitment_rate"),
        ("exit_rate: 25sat/vB", "exit_rate: 10sat/vB", "channels.exit_rate"),
        ("blocks: 2016", "blocks: 1999", "channels.payments.blocks"),
        ("{fee: 10sat,", "{fee: 4sat,", "channels.payments"),
    ],
)
def test_the_linter_warns_of_limits_that_cannot_work(old, new, path):
    assert [remark.path for remark in lint(edited(old, new)) if remark.severity > Severity.NOTE] == [path]


def test_the_linter_warns_of_conditions_on_channels_without_the_section():
    remarks = lint(edited(TEXT[TEXT.index("channels:\n") : TEXT.index("limits:")], ""))
    assert {remark.path for remark in remarks if remark.severity > Severity.NOTE} >= {
        "funds_channel",
        "by_channel",
    }


def test_the_loss_analysis_counts_a_funding_as_paid_to_a_stranger():
    report = survey(dict.fromkeys("abc", shipped("channels")), threshold=2, now_ms=10**12)
    assert report.worst(place="a stranger").sats >= 9_000_000
    assert CHANNELS_ASSUMED in report.notes


def test_every_tag_about_channels_has_its_text():
    ours = {value for name, value in vars(channel_tags).items() if name.isupper()}
    used = ours | set(Tag) | set(ClaimTag) | {BOOK_TAG}
    assert used - {tag.name for tag in TAGS} == set(RULES)
    page = reference()
    assert all(f"`{tag}`" in page for tag in RULES)
    assert all(f"| `{key}` |" in page for key in shipped("channels").channels.words())


@pytest.mark.parametrize("tag", ["policy-channel-dealer", "policy-sweep-duty", "policy-frozen"])
def test_policy_explain_describes_a_tag(tag, capsys):
    assert run(["policy", "explain", tag, "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["tag"] == tag


def test_the_explanation_names_every_limit():
    profile = shipped("channels")
    text = " ".join(sentence.text for sentence in explain_profile(profile) if sentence.part == "Channels")
    assert all(words in text for words in profile.channels.words().values())
    assert "its part of each cap" in text


def node_with(name):
    profiles = Profiles(profile_of_texts, "regtest")
    profiles.adopt(texts(name), NO_WALLET, at_ms=1, policy_ms=1)
    return profiles


def first_profile(profiles, dealers=("laptop",)):
    return profiles.read(first_channel_texts(profiles, "regtest", dealers))


def test_a_new_channel_wallet_gets_the_shipped_policy():
    record = first_channel_policy(node_with("solo"), "regtest", ("laptop",), WALLET, 5)
    change = replace(shipped("solo").change, payees="")  # it has no list of known payees
    assert record.digest == replace(shipped("channels"), change=change).digest


def test_the_tier_for_the_savings_is_the_one_that_the_shipped_policy_shows():
    savings = NamedWallet(bytes(32), "savings")
    profiles = node_with("solo")
    first = profiles.read(first_channel_texts(profiles, "regtest", ("laptop",), None, savings))
    text = re.sub(r"(?m)^  # (- name: savings|  )", r"  \1", texts("channels").text)
    shown = profiles.read(Texts(text.replace("wallet:savings", str(savings))))
    assert replace(shown, change=first.change).digest == first.digest


@pytest.mark.parametrize("name", ["company", "couple", "home", "shop", "enterprise/treasury"])
def test_it_is_as_hard_to_change_as_the_nodes_own_policy(name):
    own, first = rule_of(shipped(name)), first_profile(node_with(name), ("007", "no"))
    for field in ("nodes", "people", "cooldown_ms", "cancel", "contested_delay_ms"):
        assert getattr(first.change, field) == getattr(own, field)
    assert first.receive_only.value == (name == "shop")
    assert list(dict(first.channels.dealers)) == ["007", "no"]


def test_a_policy_with_its_own_section_is_not_replaced():
    assert first_channel_policy(node_with("channels"), "regtest", ("thief",), WALLET, 5) is None
    assert "thief" not in " ".join(
        channel_policy_lines(node_with("channels"), "regtest", ("thief",), w=3, n=3)
    )
    assert "thief" in " ".join(channel_policy_lines(node_with("solo"), "regtest", ("thief",), w=3, n=3))


def protections(profile):
    rules = [
        (rule.name, rule.freeze, rule.notify, [(c.key, c.value) for c in (*rule.clauses, *rule.unless)])
        for rule in profile.deny
    ]
    return rules, profile.rescue and profile.rescue.plain(), profile.base and protections(profile.base)


@pytest.mark.parametrize("name", ["home", "phone", "intents", "enterprise/security", "enterprise/cold"])
def test_it_keeps_the_rescue_and_the_deny_rules(name):
    first = first_profile(node_with(name))
    assert protections(first) == protections(shipped(name)) != ([], None, None)
    assert not first.coins  # `own/0/7` would mean another address in this wallet


def test_it_keeps_the_approvers_of_payments_but_not_those_of_the_vault():
    assert first_profile(node_with("company")).tiers[-1].then == shipped("company").tiers[-1].then
    ask = first_profile(node_with("enterprise/audit")).base.tiers[-1].then.ask
    assert ask == replace(shipped("enterprise/audit").base.tiers[1].then.ask, owner=True)


CLERK, ANYONE = "{ask: {people: {clerk: 1}}}", "when: {pays_only: anyone}"
PETTY = f"when: {{pays_only: anyone, sent_up_to: 100_000sat}}, then: {CLERK}"


@pytest.mark.parametrize(
    ("tiers", "owner", "roles"),
    [
        ([f"{ANYONE}, then: {CLERK}"], False, ["clerk"]),
        ([PETTY], True, ["clerk"]),
        ([PETTY, f"{ANYONE}, then: {{wait: {{delay: 72h, cancel: [board]}}}}"], True, ["clerk"]),
        ([f"{ANYONE}, then: {{ask: {{people: {{clerk: 1}}}}, wait: {{delay: 72h}}}}"], True, ["clerk"]),
        ([f"{ANYONE}, then: {CLERK}, quorum: {{roles: [audit]}}"], True, ["clerk"]),
        ([f'when: {{pays_only: ["script:51"]}}, then: {CLERK}', f"{ANYONE}, then: ask"], True, []),
    ],
    ids=["alone", "small sums", "before a delay", "with a delay", "with a quorum", "one payee"],
)
def test_approvers_get_no_more_power_and_no_veto_that_they_lacked(tiers, owner, roles):
    head = texts("company").text.partition("\ntiers:")[0]
    lines = (f"  - {{name: tier-{number}, {tier}}}\n" for number, tier in enumerate(tiers))
    profiles = Profiles(profile_of_texts, "regtest")
    profiles.adopt(Texts(f"{head}\ntiers:\n{''.join(lines)}"), NO_WALLET, at_ms=1, policy_ms=1)
    ask = first_profile(profiles).tiers[-1].then.ask
    assert (ask.owner, [role for role, _ in ask.people.groups]) == (owner, roles)


def test_a_deny_rule_keeps_the_lists_that_it_uses_through_others():
    own, profiles = texts("enterprise/security"), Profiles(profile_of_texts, "regtest")
    base = own.base.replace("\nlists:\n", '\nlists:\n  far: ["script:51"]\n  near: [far]\n  unused: [own]\n')
    own = Texts(own.text.replace("pays_any: blocked", "pays_any: near"), base)
    profiles.adopt(own, NO_WALLET, at_ms=1, policy_ms=1)
    first = first_profile(profiles)
    assert protections(first) == protections(profiles.read(own)) and "unused" not in first.base.lists
