"""The coordinator's part in a trip to a device without network: it packs bundles, and finishes what comes back."""
