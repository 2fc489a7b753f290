"""The online half of air-gapped signing.

Start with `bundles`, which exports a bundle and imports its answer. The workflows of the air-gapped signer itself
are in `assent._device.airgap`.
"""
