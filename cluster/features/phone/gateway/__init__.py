"""The coordinator's gateway for phones: signed messages and pairing over WebSocket, and push notifications."""
