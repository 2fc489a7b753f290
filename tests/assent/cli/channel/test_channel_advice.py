# tier: quick
"""What commands and pages tell the owner of a channel wallet to do next."""

from assent._client.channels.opening.setup import _ADVICE
from assent.cli.common.prompts import after_approval


def test_a_member_without_a_backend_is_told_to_set_the_node_s():
    # On the first device, `assent chain use` without the option sets the client's.
    assert "`assent chain use URL --node`" in _ADVICE["channel-no-backend"]


def test_an_approver_is_told_where_a_payment_through_channels_is_listed():
    said = after_approval("shop", "", by_channel=True)
    assert "`assent payments --wallet shop`" in said and "broadcast" not in said
    assert "`assent payments`" in after_approval("savings", "", by_channel=False)
