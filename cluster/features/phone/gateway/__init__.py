"""The coordinator's gateway for phones: signed messages and pairing over WebSocket, and push notifications.

Start with `phones`, and then `server`. Its settings are parsed in `cluster.process.settings.gateway_config`.
"""
