"""Connects to the gateway as the Android app does, which trusts only the key that its link names."""

from __future__ import annotations

import socket
import ssl
from contextlib import closing

from websockets.exceptions import WebSocketException
from websockets.typing import Origin

from assent._device.phone.checks.connecting import (
    TIMEOUT_S,
    Problem,
    PublicAddress,
    dial_own,
    not_ours,
    read_mark,
)
from chain.connector import Connector
from cluster.features.phone.gateway.app_key import certificate_pin
from cluster.process.settings.gateway_config import APP, AppGateway, listening

__all__ = ["PinnedGateway"]


class PinnedGateway(PublicAddress):
    """The app's listener at its public address."""

    def __init__(self, app: AppGateway, pin: str, connector: Connector) -> None:
        """Ask the listener at its own address for its key and its mark. Raise Problem unless the key has `pin`.

        An empty `pin` stands for whichever key that listener has.
        """
        super().__init__(app.address, connector)
        self._listen = app.listen
        try:
            with dial_own(app.listen) as connection:
                self._pin = _shown_pin(connection, "localhost")
            with dial_own(app.listen) as connection:
                self._mark = read_mark(connection, "localhost", _pinning_tls(), Origin(APP[0]), TIMEOUT_S)
        except (OSError, ValueError, WebSocketException):
            raise not_ours(app.listen) from None
        if pin and pin != self._pin:
            raise not_ours(app.listen)

    def test_pin(self) -> str:
        """Test that the key at the public address is this gateway's."""
        try:
            with closing(self._connect()) as connection:
                shown = _shown_pin(connection, self._host)
        except OSError:
            raise Problem(
                f"{self._where} does not speak TLS 1.3, so it is not this gateway; {self._forward()}"
            ) from None
        if shown != self._pin:
            raise Problem(
                f"{self._where} has another TLS key, so it is another machine or a proxy that terminates TLS, and "
                f"the app will refuse it; {self._forward()}"
            )
        return "the TLS key there is this gateway's"

    def test_websocket(self) -> str:
        """Test that a WebSocket from the app's origin arrives at this gateway."""
        try:
            with closing(self._connect()) as connection:
                mark = read_mark(connection, self._where, _pinning_tls(), Origin(APP[0]), self._timeout_s)
        except (OSError, ValueError, WebSocketException):
            raise Problem(f"{self._where} drops the WebSocket; {self._forward()}") from None
        if mark != self._mark:
            raise Problem(
                f"{self._where} leads to another copy of this coordinator; stop that one, and {self._forward()}"
            )
        return "arrives at this gateway"

    def _forward(self) -> str:
        port = listening(self._listen)[1]
        return f"use this machine's address, or forward that port as plain TCP to port {port} of this machine"


def _pinning_tls() -> ssl.SSLContext:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.minimum_version = ssl.TLSVersion.TLSv1_3
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE  # the key is compared with the pin instead
    return tls


def _shown_pin(connection: socket.socket, host: str) -> str:
    with _pinning_tls().wrap_socket(connection, server_hostname=host) as stream:
        return certificate_pin(stream.getpeercert(binary_form=True) or b"")
