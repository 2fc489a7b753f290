"""The `assent offline` commands, which carry data (bundles) to and from an air-gapped signer by file or QR code.

`commands` is the group. `exporting` and `importing` run on the online device, and `signing` runs on the signer. The
encodings are in `cluster.features.airgap.encodings`.
"""
