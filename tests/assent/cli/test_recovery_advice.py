"""What `assent recover` tells the owner of a node that was rebuilt from a backup."""

from assent._device.recover.events import RestoredFromBackups


def test_the_owner_is_told_of_the_settings_that_would_be_lost_unnoticed():
    advice = RestoredFromBackups().describe()
    assert "A built-in policy lacks your rescue address" in advice
    assert "`assent chain use`" in advice
