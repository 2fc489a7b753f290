"""Reads and parses a settings file in one call."""

from cluster.io.settings.files import profile_of_text
from cluster.io.settings.reading import read_policy_text, read_settings_text
from cluster.io.settings.strict_yaml import parse_settings


def load_profile(path):
    return profile_of_text(read_policy_text(path), str(path))


def load_settings(path):
    return parse_settings(read_settings_text(path), str(path))
