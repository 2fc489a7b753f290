# tier: quick
"""What `assent recover` tells the owner of a node that was rebuilt from a backup."""

from assent._device.recover.events import RestoredFromBackups
from assent._device.recover.policies import PolicyNotRestored


def test_the_owner_is_told_of_the_settings_that_would_be_lost_unnoticed():
    advice = RestoredFromBackups().describe()
    assert "lacks your amounts, rescue address and payees" in PolicyNotRestored("of a test").describe()
    assert "`assent chain use`" in advice
