"""Which names and addresses a person would take for the same."""

import pytest
from worlds.payees import look_alike, someone

from cluster.protocol.inputs.likeness import address_looks, name_looks


@pytest.mark.parametrize(
    ("name", "imitation"),
    [
        ("Acme Ltd", "ACME  ltd."),
        ("Acme", "\u0391\u0441m\u0435"),
        ("Zoë", "Zoe\u0308"),
        ("Søren", "Soren"),
        ("Bill", "B1II"),
        ("modem", "rnodern"),
        ("acme", "\uff41\uff43\uff4d\uff45"),
        ("acme", "a\u200bc\u202em\u115fe"),
        ("Иван", "иван"),
    ],
)
def test_an_imitation_looks_like_the_name(name, imitation):
    assert name_looks(name) == name_looks(imitation)


def test_different_names_stay_apart():
    names = [
        "Ann",
        "Anna",
        "Ben 2",
        "Ben 3",
        "山田",
        "田中",
        "Иван",
        "Олег",
        "🏠",
        "🚗",
        *map(str, range(2_000)),
    ]
    assert len(set(map(name_looks, names))) == len(names)


def test_only_a_forged_address_shares_a_part_with_a_known_one():
    parts = [part for number in range(2_000) for part in address_looks(someone(number))]
    assert len(set(parts)) == len(parts)
    assert set(address_looks(look_alike(someone(1)))) & set(address_looks(someone(1)))
