"""The ready policies that nodes still hold are recognised by their exact texts."""

from __future__ import annotations

from hashlib import sha256

from assent_migrations.earlier_policies import EARLIER_POLICIES

RELEASED = {
    "company": "6c00cf6ca24fdbe8",
    "couple": "4e059d5706c0a934",
    "drawer": "826c001ed9e42bc4",
    "shop": "4089dab18060b25d",
    "solo": "d3755dd33eec10bd",
}


def test_the_texts_of_earlier_releases_stay_as_released():
    compared = {name: text.partition("\ntests:\n")[0].rstrip() for name, text in EARLIER_POLICIES.items()}
    assert {name: sha256(text.encode()).hexdigest()[:16] for name, text in compared.items()} == RELEASED
