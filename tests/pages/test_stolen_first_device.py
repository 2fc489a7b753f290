"""The manual's figures for a stolen first device are what `assent policy who-can` says of the ready policies."""

import json
from pathlib import Path

import pytest
from worlds.pairings import READY
from worlds.world import World

from assent.cli.commands import run
from cluster.features.pairing.protocol.set_ups import node_policies

PAGE = Path(__file__).resolve().parents[2] / "docs/security/threats.md"
PAYEE = "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg"


@pytest.mark.parametrize(
    ("row", "set_up", "t", "n"),
    [
        ("solo or shop", "solo", 2, 3),
        ("solo or shop", "shop", 2, 3),
        ("couple", "couple", 2, 3),
        ("company", "company", 3, 5),
    ],
)
def test_the_table_is_what_who_can_says(row, set_up, t, n, tmp_path, capsys):
    roster = World(t, n).roster
    files = [tmp_path / f"{node.name}.yaml" for node in roster.nodes]

    def in_a_day(listed):
        texts = node_policies(set_up, roster, READY, last=roster.nodes[-1].name)
        for file, text in zip(files, texts, strict=True):
            file.write_text(text.replace("    - own\n", f"    - {listed}\n"))
        options = ["--roles", ",".join(node.role for node in roster.nodes), "--threshold", str(t)]
        assert run(["policy", "who-can", *map(str, files), *options, "--stolen", "role0", "--json"]) == 0
        losses = json.loads(capsys.readouterr().out)["worst_losses"]
        return {loss["place"]: loss for loss in losses if loss["window"] == "24h"}

    new, used = in_a_day("own"), in_a_day(PAYEE)
    figures = (
        new["a stranger"]["sats"],
        new["any"]["fees_sats"],
        new["any"]["total_sats"],
        used["any"]["total_sats"],
    )
    cells = " | ".join(f"{sats:,}" for sats in figures)
    assert f"| {row}, {t} of {n} | {cells} |" in PAGE.read_text(encoding="utf-8").splitlines()
