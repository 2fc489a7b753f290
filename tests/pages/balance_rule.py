"""The profiles of the page on a rule on the balance, with a test's oracle keys in place of the examples."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "guides" / "a-rule-on-the-balance.md").read_text()


def _blocks(home, office):
    """Return the page's `chain:` section, tier and signer's policy, for one oracle or, with `office`, for two."""
    text = re.sub(r"(?<=home: )\w{64}", home.hex(), re.sub(r"(?<=office: )\w{64}", office.hex(), PAGE))
    alone, tier, both, signer = re.findall(r"^```yaml\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
    section = both if office else alone
    return section, tier, signer.replace(alone, section)


def with_rule(text, home, office=b""):
    """Return the text that a phone shows, edited as the page says."""
    section, tier, _ = _blocks(home, office)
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
    return _blocks(home, office)[2]


def oracle_config(backend):
    """Return the page's lines for an oracle's config.yaml."""
    return re.search(r"^chain: \S+\noracle: true\n", PAGE, re.MULTILINE)[0].replace(
        "192.168.1.5:8333", backend
    )
