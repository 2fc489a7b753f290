"""`assent pages` can show both of two files that have the same name."""

import json

import pytest

from assent._device.shipped import shipped
from assent.cli.commands import run


@pytest.mark.parametrize(
    ("name", "folder", "file"),
    [
        ("policy", "docs", "policy.md"),
        ("design/policy", "docs", "design/policy.md"),
        ("inheritance", "docs", "howto/inheritance.md"),
        ("inheritance.yaml", "configs", "inheritance.yaml"),
        ("alerts.yml", "deploy", "prometheus/alerts.yml"),
        ("prometheus.yml", "deploy", "prometheus/prometheus.yml"),
        ("assent.json", "deploy", "grafana/assent.json"),
    ],
)
def test_each_of_two_files_of_one_name_is_printed(name, folder, file, capsys):
    assert run(["pages", name, "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["text"] == (shipped(folder) / file).read_text("utf-8")


@pytest.mark.parametrize(
    ("name", "other"), [("policy", "design/policy"), ("inheritance", "inheritance.yaml")]
)
def test_the_other_one_is_named(name, other, capsys):
    assert run(["pages", name]) == 0
    assert f"`assent pages {other}`" in capsys.readouterr().err
