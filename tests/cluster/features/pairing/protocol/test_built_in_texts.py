"""Devices of different releases recognise each other's built-in policies."""

from __future__ import annotations

from hashlib import sha256

from cluster.features.pairing.protocol.earlier_policies import EARLIER_POLICIES

RELEASED = {
    "company": "6c00cf6ca24fdbe8",
    "couple": "4e059d5706c0a934",
    "drawer": "826c001ed9e42bc4",
    "shop": "4089dab18060b25d",
    "solo": "d3755dd33eec10bd",
}


def test_the_texts_of_earlier_releases_stay_as_released():
    """A joining device compares the text before `tests:`, comments included, and warns of any other as custom."""
    compared = {name: text.partition("\ntests:\n")[0].rstrip() for name, text in EARLIER_POLICIES.items()}
    assert {name: sha256(text.encode()).hexdigest()[:16] for name, text in compared.items()} == RELEASED
