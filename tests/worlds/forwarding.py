"""Lets the test peer say on which terms it forwards into its channel."""

from cluster.features.channels.host import ports
from lightning.wire import messages as wire


def send_terms(cluster, min_msat=1, max_msat=10**9, height=None, flags=0):
    """Send the host a `channel_update` for the newest channel, and return its short id."""
    scid = (height or cluster.shown().view.funding_height) << 40 | 7 << 16 | cluster.channel.terms.vout
    update = wire.ChannelUpdate(
        bytes(64), bytes(32), scid, cluster.now_s, 1, flags, 80, min_msat, 1_000, 1, max_msat
    )
    cluster.tell_host(ports.Received(cluster.connection, update))
    return scid
