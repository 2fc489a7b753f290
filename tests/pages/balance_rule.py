"""The manual's rule on the balance, with a test's oracle keys in place of the example."""

import re
from pathlib import Path

from assent.cli.manual.passages import under_heading

ROOT = Path(__file__).parents[2]
PAGE = under_heading(
    (ROOT / "docs" / "guides" / "write-a-policy.md").read_text(), "ask-for-more-above-a-share-of-the-balance"
)
SIGNER = """\
schema: 1
name: safe
network: regtest
limits:
  amount: {sent: unlimited, keep: 0.01btc}
  velocity: unlimited
tiers:
  - {name: seen, when: {pays_only: anyone}, unless: {balance_share_above: 10%, round_trip: false}, then: ask}
  - {name: everything, when: {pays_only: anyone}, then: {ask: {match: true}}}
change: {cooldown: 48h}
tests:
  - {name: a twentieth, pay: {stranger: 0.05btc}, chain: {balance: 1btc}, owner: true, expect: approve}
  - {name: a fifth needs the number, pay: {stranger: 0.2btc}, chain: {balance: 1btc}, owner: true, expect: ask}
  - {name: too little would stay, pay: {stranger: 0.995btc}, chain: {balance: 1btc}, expect: refuse}
"""
"""An air-gapped signer's policy with that rule and a minimum balance. It lacks only the oracles."""


def _blocks(home, office):
    """Return the page's `chain:` section and tier, for one oracle or, with `office`, for two."""
    text = re.sub(r"(?<=home: )\w{64}", home.hex(), PAGE)
    section, tier = re.findall(r"^```yaml\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
    if office:
        need = re.search(r"write `(need: \d)`", PAGE)[1]
        section = section.replace("  need: 1", f"    office: {office.hex()}\n  {need}")
    return section, tier


def with_rule(text, home, office=b""):
    """Return the text that a phone shows, edited as the page says."""
    section, tier = _blocks(home, office)
    unless = re.search(r" +unless: .*\n", tier)[0]
    last = text.rindex("\n    then:")
    edited = re.sub(r"^(?=    then:(?!.*match: true))", unless, text[:last], flags=re.MULTILINE)
    return edited + text[last:] + section


def phone_policy(home, office, name="solo"):
    """Return a file of `configs/` with its tests, edited as the page says."""
    balance = "  " + re.search(r"add the line `(chain: .*?)`", PAGE)[1] + "\n"
    text = (ROOT / "configs" / f"{name}.yaml").read_text()
    return with_rule(text, home, office).replace("\ntests:\n", "\ntests:\n" + balance)


def signer_policy(home, office=b""):
    return SIGNER.replace("limits:\n", _blocks(home, office)[0] + "limits:\n")


def oracle_config(backend):
    """Return the lines of an oracle's config.yaml."""
    return f"chain: {backend}\noracle: true\n"
