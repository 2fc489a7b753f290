"""A command shows the stops that its proposal failed to name, and proposes again only if its user agrees."""

from types import SimpleNamespace

import pytest
from worlds.suppliers import SupplierWorld

from assent.cli.policy import past_stops as command
from cluster.errors import UsageError


@pytest.mark.parametrize("agrees", [True, False])
def test_a_proposal_that_missed_a_removal_is_made_again_after_showing_that(monkeypatch, agrees):
    world, made, shown = SupplierWorld(), [], []
    key, removal = world.made_up_removal("cara")
    world.withhold(key)
    world.push(removal)

    def propose():
        made.append(world.propose_payee("ann"))
        return world.seen_by("ann", made[-1])

    def confirm(*_, skip):
        assert shown
        if not agrees:
            raise UsageError("not proposed", code="cancelled")

    monkeypatch.setattr(command, "confirm", confirm)
    call = SimpleNamespace(output=SimpleNamespace(talk=shown.append, styled=lambda text, level: text))
    if agrees:
        assert command.past_stops(call, propose, skip_prompt=False).state == "pending"
    else:
        with pytest.raises(UsageError):
            command.past_stops(call, propose, skip_prompt=False)
    assert [key in world.dossier(it).after for it in made] == [False, True][: 1 + agrees]
