"""`assent pages` prints a page by its name, and searches for anything else."""

import json

import pytest

from assent._device.shipped import shipped
from assent.cli.commands import run
from assent.cli.manual.names import all_files, named
from assent.cli.manual.passages import under_heading
from assent.cli.manual.search import MAX_QUERY_LENGTH, search


@pytest.fixture
def pages(capsys):
    def result(*words):
        assert run(["pages", "--json", *words]) == 0
        return json.loads(capsys.readouterr().out)

    return result


@pytest.mark.parametrize(
    ("name", "folder", "file"),
    [
        ("start", "docs", "start/README.md"),
        ("security/", "docs", "security/README.md"),
        ("policy", "docs", "reference/policy.md"),
        ("internals/signing", "docs", "internals/signing.md"),
        ("../internals/signing.md", "docs", "internals/signing.md"),
        ("air-gapped-signer", "docs", "guides/air-gapped-signer.md"),
        ("recover#a-heading-that-is-gone", "docs", "guides/recover.md"),
        ("inheritance", "docs", "guides/inheritance.md"),
        ("inheritance.yaml", "configs", "inheritance.yaml"),
        ("./deploy/prometheus/alerts.yml", "deploy", "prometheus/alerts.yml"),
        ("Caddyfile", "deploy", "Caddyfile"),
        ("alerts.yml", "deploy", "prometheus/alerts.yml"),
        ("prometheus.yml", "deploy", "prometheus/prometheus.yml"),
        ("assent.json", "deploy", "grafana/assent.json"),
    ],
)
def test_a_name_prints_its_file(name, folder, file, pages):
    assert pages(name) == {"page": name, "text": (shipped(folder) / file).read_text("utf-8")}


@pytest.mark.parametrize(
    ("name", "other"),
    [("security", "security/README"), ("inheritance", "inheritance.yaml"), ("phone", "--search phone")],
)
def test_the_other_one_is_named(name, other, capsys):
    assert run(["pages", name]) == 0
    assert f"`assent pages {other}`" in capsys.readouterr().err


def test_no_new_page_takes_the_name_of_a_policy():
    files = all_files()
    others = {path.stem for path in files.values() if path.suffix != ".md"}
    assert {name for name in others if files[named(name, files)[0]].suffix == ".md"} == {
        "channels",
        "inheritance",
    }


@pytest.mark.parametrize(
    ("query", "page"),
    [
        ("lost", "guides/recover"),
        ("lost seed phrase", "guides/recover"),
        ("I forgot my password", "guides/recover"),
        ("How do I cancel a payment?", "guides/pay"),
        ("daily limit", "guides/write-a-policy"),
        ("four eyes", "guides/write-a-policy"),
        ("proof of reserves", "guides/audit-a-cluster"),
        ("firewall ports", "guides/run-a-node"),
        ("policy-hours", "reference/policy"),
        ("--search config.yaml", "reference/config"),
        ("--search phone", "guides/on-a-phone"),
    ],
)
def test_a_search_leads_to_the_page_and_each_match_opens(query, page, pages):
    matches = pages(*query.split())["matches"]
    assert page in [match["page"].partition("#")[0] for match in matches[:3]]
    for match in matches:
        heading = pages(match["page"])["text"].splitlines()[0]
        assert heading.lstrip("# ").replace("`", "") in match["title"].split(" > ")


def test_a_guide_is_offered_whole_and_a_reference_by_its_part():
    text = "# Title\n\nA warning.\n\n## Step\n\nSuspend it.\n"
    matches = search("suspend", {"reference/b": text, "guides/a": text})
    assert [match.page for match in matches] == ["guides/a", "reference/b#step"]


@pytest.mark.parametrize(
    "query", ['"fee', "fee*", "NOT fee", "NEAR( fee", "title: fee", "FEES \udcff", "^fee)"]
)
def test_a_search_is_text_and_never_syntax(query):
    [match] = search(query, {"guides/pay": "# Pay\n\nRaise the [fee](bump.md).\n"})
    assert match.excerpt == "Raise the fee."


@pytest.mark.parametrize(
    "query", ["xyzzy\x1b[2J", "?!", "#", "service.yml", "../../README.md", "/etc/passwd"]
)
def test_no_match_and_a_mistyped_file_are_errors(query, capsys, last_error):
    assert (run(["pages", query]), last_error()) == (2, "unknown-page")
    out, err = capsys.readouterr()
    assert not out and err.rstrip("\n").isprintable()


@pytest.mark.parametrize("name", ["roster.json", "config.yaml", "home.YAML", "configs/enterprise"])
def test_a_file_that_the_manual_only_mentions_is_not_searched_for(name, pages, last_error):
    assert pages("--search", name)["matches"]
    assert (run(["pages", name]), last_error()) == (2, "unknown-page")


def test_a_long_search_is_refused(last_error):
    assert (run(["pages", "fee " * MAX_QUERY_LENGTH]), last_error()) == (2, "usage")


def test_a_heading_comes_with_its_subheadings_and_its_code():
    part = "## `Pay` it\n\n```sh\n# a comment\n```\n\n### Later\n\nText."
    assert under_heading(f"# Title\n\n{part}\n\n## Next\n", "pay-it") == part
