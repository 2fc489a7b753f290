"""The `assent offline` commands for an air-gapped signer, and the transfer of their bundles."""
