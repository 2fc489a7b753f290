"""Settings may be written in capitals, and needless quotes are named."""

from pathlib import Path

import pytest

from cluster.io.settings.files import profile_of_text
from cluster.io.settings.strict_yaml import SettingsError
from cluster.process.settings.config import parse_config

CONFIG = "version: 1\nrole: node\nname: home\nnetwork: regtest\nalways_ask: true\nopen_requests: 50\n"
POLICY = (Path(__file__).parents[2] / "configs" / "home.yaml").read_text(encoding="utf-8")


def test_a_network_and_a_flag_may_have_any_case():
    shouted = CONFIG.replace("regtest", "REGTEST").replace("true", "TRUE")
    assert parse_config(shouted, "config.yaml") == parse_config(CONFIG, "config.yaml")
    assert profile_of_text(POLICY.replace(": regtest", ": Regtest")).digest == profile_of_text(POLICY).digest


@pytest.mark.parametrize("value", ["1", "true", "50"])
def test_quotes_around_a_number_or_a_flag_are_named(value):
    with pytest.raises(SettingsError, match="remove the quotes"):
        parse_config(CONFIG.replace(f": {value}\n", f': "{value}"\n'), "config.yaml")
