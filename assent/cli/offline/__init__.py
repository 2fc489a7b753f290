"""The `assent offline` commands, which carry data (bundles) to and from an air-gapped signer by file or QR code."""
