"""Changes the settings of a device's node, client and wallet service.

The parsers are elsewhere: config.yaml in `cluster.process.settings`, and service.yaml in `assent._client.settings`.
"""
