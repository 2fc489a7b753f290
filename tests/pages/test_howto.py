# tier: quick
"""Every command in docs/start/ and docs/guides/ exists with its options, and every profile or excerpt loads."""

from __future__ import annotations

import dataclasses
import re
import shlex
from pathlib import Path

import click
import pytest
import yaml
from msgspec.structs import replace
from pages.typed_commands import found, typed
from profiles.shipped import CONFIGS, NAMES
from worlds.outside import Outsiderly
from worlds.world import World

from cluster.devices.charter_text import Shape, Template
from cluster.errors import UsageError
from cluster.io.settings.files import parse_settings, profile_of_text
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.charter import Charter, check_charter
from cluster.protocol.wallets.charter_summary import charter_lines
from cluster.protocol.wallets.leaf_locks import ChainPosition
from policy.profile.tree import Mapping
from policy.trying.golden import run_cases
from policy.verdict import Outcome
from taproot import Network

GUIDES = Path(__file__).resolve().parents[2] / "docs" / "guides"
PAGES = {path.name: path.read_text(encoding="utf-8") for path in sorted(GUIDES.glob("*.md"))} | {
    f"start/{path.name}": path.read_text(encoding="utf-8") for path in sorted(GUIDES.glob("../start/*.md"))
}
ADDRESS = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"
OTHER = "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg"
HEAD = """\
schema: 1
name: page
network: regtest
limits:
  amount: {sent: unlimited}
  velocity: unlimited
"""
LISTS = f"lists: {{friends: [{ADDRESS}], payees: [{ADDRESS}]}}\n"
TIERS = "tiers:\n  - {name: all, when: {pays_only: anyone}, then: ask}\n"


def blocks(page: str, kind: str = "") -> list[str]:
    return re.findall(rf"^```{kind}\n(.*?)^```$", PAGES[page], re.MULTILINE | re.DOTALL)


def mentioned(page: str) -> list[str]:
    """Return the commands quoted in the prose, which may omit arguments."""
    return re.findall(r"`assent ([a-z-]+(?: [^`]*)?)`", PAGES[page])


# test_policy_recipes.py and test_public_settings.py load these pages' excerpts, and run them.
MERGED = "write-a-policy.md", "sell-a-page.md"
PROFILES = [
    (page, text)
    for page in PAGES
    for text in blocks(page, "yaml")
    if page not in MERGED or text.startswith("schema:")
]
# The shop's guide names this example, which begins with a comment.
SHOP_SIGNER = (CONFIGS.parent / "examples/shop-signer.yaml").read_text(encoding="utf-8")
PROFILES.append(("shop-signer.yaml", SHOP_SIGNER[SHOP_SIGNER.index("schema:") :]))


def test_the_reference_names_every_profile() -> None:
    index = (GUIDES.parent / "reference/ready-policies.md").read_text(encoding="utf-8")
    assert [name for name in NAMES if f"{name.rpartition('/')[2]}.yaml" not in index] == []


@pytest.mark.parametrize("page", PAGES)
def test_every_profile_that_is_named_is_there(page: str) -> None:
    files = re.findall(r"configs/([a-z/0-9-]+\.yaml)", PAGES[page])
    assert [file for file in files if not (CONFIGS / file).exists()] == []


# Commands.


@pytest.mark.parametrize(("page", "line"), [(page, line) for page in PAGES for line in typed(PAGES[page])])
def test_every_command_is_understood(page: str, line: str) -> None:
    command, words = found(shlex.split(re.sub(r" > \S+( +#.*)?$", "", line), comments=True))
    assert not isinstance(command, click.Group)
    if "--help" not in words:
        command.make_context("assent", words)


@pytest.mark.parametrize(("page", "line"), [(page, line) for page in PAGES for line in mentioned(page)])
def test_every_command_that_is_mentioned_exists(page: str, line: str) -> None:
    command, words = found(shlex.split(line))
    known = {option for one in command.params for option in one.opts}
    assert [word for word in words if word.startswith("--") and word not in known] == []


WALLETS = [(page, line) for page in PAGES for line in typed(PAGES[page]) if line.startswith("wallet create")]
NODES = ("home", "phone", "offline")


def charter_of(line: str) -> tuple[Charter, World]:
    """Return the charter that a `wallet create` command proposes to the tutorial's nodes."""
    command, words = found(shlex.split(line))
    given = command.make_context("assent", words).params
    members = tuple(given["members"].split(",")) if given["members"] else NODES
    cosigners, heirs = (tuple(map(with_key, given[option])) for option in ("cosigner", "heir"))
    kind = (given["scheme"], given["threshold"], given["favourite"])
    template = Template(*kind, cosigners, heirs, given["leaf"])
    parts = template.parts(members, {})
    shape = Shape(given["scheme"], given["threshold"] or len(members) + parts.cosigning, parts)
    world = World(n=len(members))
    made = replace(
        world.charter(),
        scheme=shape.scheme,
        spec=shape.spec,
        t=shape.threshold,
        outsiders=parts.outsiders,
        favourite=shape.favourite(len(members)),
        leaves=parts.leaves,
    )
    return made, world


def with_key(text: str) -> str:
    """Replace the placeholder in `NAME=[origin]tpub...` with a real key."""
    name, _, key = text.partition("=")
    assert key.endswith("]tpub...")
    origin = key.removesuffix("tpub...")
    whole = dataclasses.replace(Outsiderly(name).key, depth=origin.count("/"), number=1 << 31)
    return f"{name}={origin}{whole.xpub(Network.REGTEST)}"


@pytest.mark.parametrize(("page", "line"), WALLETS)
def test_every_wallet_can_be_made(page: str, line: str) -> None:
    charter, world = charter_of(line)
    check_charter(charter, world.roster)
    position = ChainPosition.estimated(Network.REGTEST, 1_800_000_000, 0)
    assert charter_lines(charter, world.roster, position) or not (charter.leaves or charter.outsiders)


def test_a_wallet_that_cannot_be_made_is_noticed() -> None:
    assert len(WALLETS) >= 5
    charter, world = charter_of("wallet create --name a --scheme musig2 --favourite home,phone,offline")
    with pytest.raises(RosterError):
        check_charter(charter, world.roster)
    with pytest.raises(UsageError):
        charter_of("wallet create --name a --leaf 'a=and_v(v:pk(home),older(400d))'")


# Profiles.


@pytest.mark.parametrize(("page", "text"), PROFILES)
def test_every_profile_loads_and_so_does_every_piece_of_one(page: str, text: str) -> None:
    whole = text.startswith("schema:")
    made = profile_of_text(text if whole else completed(text), page)
    results = run_cases(made)
    assert [r.case.name for r in results if not r.passes] == []
    assert results or not whole


def completed(text: str) -> str:
    """Complete an excerpt to a whole profile, with a real address for each placeholder."""
    text = re.sub(r"bcrt1[a-z]*\.\.\.", OTHER, text)
    tree = parse_settings(text, "piece")
    assert isinstance(tree, Mapping)
    keys = {entry.key for entry in tree.entries}
    assert keys <= {
        "baseline",
        "chain",
        "lists",
        "tiers",
        "change",
        "deny",
        "intents",
        "coins",
        "zone",
        "rescue",
        "freeze",
        "drills",
        "leaves",
    }, keys
    return HEAD + ("" if "lists" in keys else LISTS) + ("" if "tiers" in keys else TIERS) + text


def test_the_inheritance_page_quotes_the_built_in_policy() -> None:
    [excerpt] = blocks("inheritance.md", "yaml")
    quoted, built_in = yaml.safe_load(excerpt), yaml.safe_load((CONFIGS / "inheritance.yaml").read_text())
    assert quoted == {key: built_in[key] for key in quoted}


def test_a_page_with_a_slip_is_noticed() -> None:
    with pytest.raises(AssertionError):
        found(["polcy", "set"])
    command, words = found(["policy", "set", "home.yaml", "--walet", "savings"])
    with pytest.raises(click.UsageError):
        command.make_context("assent", words)
    with pytest.raises(ValueError, match="nods"):
        profile_of_text(completed("change: {nods: [phone], cooldown: 24h}\n"))


def test_the_outcomes_of_the_cases_are_not_all_one() -> None:
    whole = [profile_of_text(text, page) for page, text in PROFILES if text.startswith("schema:")]
    assert {case.expect for profile in whole for case in profile.tests} == set(Outcome)
