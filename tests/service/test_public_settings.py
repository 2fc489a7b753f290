# tier: quick
"""The section `public` of service.yaml, and the settings of its guide."""

import re

import pytest
from profiles.shipped import CONFIGS

from assent._client.settings.public_config import OwnAddress, Price
from assent._client.settings.service_config import parse_service_config
from cluster.io.settings.strict_yaml import SettingsError

GUIDE = (CONFIGS.parent / "docs/guides/sell-a-page.md").read_text()
[SETTINGS] = re.findall(r"```yaml\n(.*?)```", GUIDE, re.DOTALL)
PATHS = ("paid", "", "/a/..", "/a//b", "/a/*", "/%61", "/é", "/a/index.html", "/" + "a" * 100)


def parse(more="", url="https://news.example/"):
    return parse_service_config(f'http: true\npublic:\n  url: "{url}"\n  {more}\n', "service.yaml").public


def test_the_guides_settings_get_safe_defaults():
    public = parse_service_config(SETTINGS, "").public
    assert (public.host, public.port, public.paywall) == ("127.0.0.1", 8734, (Price("/paid", 500, 86_400),))
    assert public.addresses == (OwnAddress("tips", 21, 1_000_000, "Payment to tips"),)
    assert parse_service_config("http: true", "").public is None


def test_tiny_payments_can_be_allowed():
    public = parse("allow_tiny_payments: true\n  paywall: [{path: /, price: 1sat, pass: 10min}]")
    assert (public.paywall, public.relay_url) == ((Price("/", 1, 600),), "wss://news.example/nwc")


@pytest.mark.parametrize(
    ("text", "key"),
    [
        ("listen: 0.0.0.0:8734", ".listen"),
        ("listen: 8733", ""),
        ("invoices_per_second: 9", ".invoices_per_second"),
        *((f'paywall: [{{path: "{path}", price: 100sat}}]', ".paywall[0].path") for path in PATHS),
        *(
            (f"paywall: [{{path: /a, price: {price}}}]", ".paywall[0].price")
            for price in (500, "0sat", "20sat", "2btc", "5USD")
        ),
        ("paywall: [{path: /a, price: 100sat, pass: 366d}]", ".paywall[0].pass"),
        ("paywall: [{path: /a, price: 100sat}, {path: /A/, price: 200sat}]", ".paywall[1]"),
        ("addresses: [{name: Tips}]", ".addresses[0].name"),
        ("addresses: [{name: a}, {name: a}]", ".addresses[1]"),
        ("addresses: [{name: a, min: 20sat}]", ".addresses[0].min"),
        ("addresses: [{name: a, min: 1btc}]", ".addresses[0]"),
        (f"addresses: [{{name: a, description: {'a' * 201}}}]", ".addresses[0].description"),
    ],
    ids=lambda text: text[:60],
)
def test_a_bad_setting_is_named(text, key):
    with pytest.raises(SettingsError) as refused:
        parse(text)
    assert refused.value.path == f"public{key}"


@pytest.mark.parametrize("url", ["news.example", "http:" + "//news.example", "https://news.example/a"])
def test_the_url_has_tls_and_no_path(url):
    with pytest.raises(SettingsError, check=lambda error: error.path == "public.url"):
        parse(url=url)
