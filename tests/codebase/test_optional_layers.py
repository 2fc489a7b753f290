"""The paywall, our addresses and apps are loaded only by a wallet service that has a public listener."""

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

HERE = Path(__file__).resolve().parent
LISTENER = (
    "assent.http.public",
    "assent.http.nwc",
    "assent.http.unstored_intake",
    "assent._client.settings.public_config",
)
BELOW_IT = (
    "assent._client.channels.apps",
    "assent._client.channels.invoices.unstored",
    "assent._client.tokens.connections",
    "cluster.features.channels.host.receiving.unstored",
    "cluster.features.channels.protocol.unstored",
)


def loaded(layers, modules):
    """Return what a new process has of `layers` once it has imported `modules`."""
    assert all(map(find_spec, layers))
    code = f"import sys, {', '.join(modules)}; print(*sys.modules)"
    names = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    return [name for name in names if name.startswith(layers)]


def test_no_signer_loads_the_public_layers():
    root = HERE.parents[1]
    files = root.glob("cluster/features/channels/signer/**/[a-z]*.py")
    member = [".".join(file.relative_to(root).with_suffix("").parts) for file in files]
    node = (HERE / "node_modules.txt").read_text().split()
    assert member
    assert loaded((*LISTENER, *BELOW_IT), [*node, *member, "cluster.features.channels.process.watch"]) == []


def test_a_service_with_channels_and_the_private_api_loads_no_public_listener():
    service = ["assent.service.serving", "assent.service.channels", "assent.http.server", "assent.http.app"]
    assert loaded(LISTENER, service) == []
