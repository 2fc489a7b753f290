"""The profiles of the page on a rule on the balance, with a test's oracle keys in place of the examples."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "howto" / "a-rule-on-the-balance.md").read_text()


def _profiles(home, office):
    text = re.sub(r"(?<=home: )\w{64}", home.hex(), re.sub(r"(?<=office: )\w{64}", office.hex(), PAGE))
    return re.findall(r"^```yaml\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)


def phone_policy(home, office, name="solo"):
    """Return a ready policy, edited as the page says."""
    section, tier, _ = _profiles(home, office)
    unless = re.search(r" +unless: .*\n", tier)[0]
    balance = "  " + re.search(r"add the line `(chain: .*?)`", PAGE)[1] + "\n"
    text = (ROOT / "configs" / f"{name}.yaml").read_text()
    last = text.rindex("\n    then:")
    edited = re.sub(r"^(?=    then:(?!.*match: true))", unless, text[:last], flags=re.MULTILINE)
    return (edited + text[last:]).replace("\ntests:\n", "\ntests:\n" + balance) + section


def signer_policy(home, office):
    return _profiles(home, office)[2]


def oracle_config(backend):
    """Return the page's lines for an oracle's config.yaml."""
    return re.search(r"^chain: \S+\noracle: true\n", PAGE, re.MULTILINE)[0].replace(
        "192.168.1.5:8333", backend
    )
