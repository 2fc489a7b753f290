# tier: quick
"""An export names what the device's own node knows against a round trip."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from assent._client.airgap.bundles import ExportedBundle
from assent._device.airgap import trip_checks
from cluster.admin.control.pending import Approvals, InvoicePaid, RequestShown
from cluster.errors import ClusterError, Waiting
from cluster.protocol.requests.still_needed import Act, StillNeeded
from policy.judging.lightning.channel_tags import FROZEN

LATE_MS = 2**43
REQUEST = RequestShown(
    "ab" * 32, "savings", "open",
    expires_at_ms=LATE_MS, lines=[], why=[], reasons=[], decision="approve", codes=[], client="client",
)  # fmt: skip
CARRIED = Approvals([], [], [], [], [], 2, True, StillNeeded((Act("carry", 1, ("safe",)),), None, ""))


@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        ({"invoices": [InvoicePaid(1, 1, "", 1)]}, "Lightning invoice"),
        ({"state": "final"}, "already signed"),
        ({"expires_at_ms": 1}, "expired"),
        ({"state": "closed"}, "has ended"),
        ({"decision": "refuse", "codes": [FROZEN]}, "frozen"),
        ({"decision": "refuse"}, "this node refuses"),
        ({"approvals": CARRIED}, "safe is suspended"),
    ],
)
def test_a_failed_export_names_its_cause(monkeypatch, changes, cause):
    def export(*_, drill, coordinator):
        raise Waiting("too few approvals", code="awaiting-approval")

    monkeypatch.setattr(trip_checks, "export_bundle", export)
    monkeypatch.setattr(trip_checks, "own_request", lambda *_: replace(REQUEST, **changes))
    monkeypatch.setattr(trip_checks, "members_if_known", lambda _: SimpleNamespace(suspended_names=("safe",)))
    with pytest.raises(ClusterError, match=cause):
        trip_checks.export_request(SimpleNamespace(datadir=None), (), REQUEST.id)


@pytest.mark.parametrize(("approvers", "count"), [(("phone",), 1), (("home", "phone"), 0)])
def test_a_bundle_that_depends_on_a_phone_gets_a_warning(monkeypatch, approvers, count):
    monkeypatch.setattr(trip_checks, "known_phones", lambda _: ["phone"])
    bundle = ExportedBundle(b"", "safe", LATE_MS, b"", "", (), approvers=approvers)
    assert len(list(trip_checks.trip_warnings(None, bundle))) == count
