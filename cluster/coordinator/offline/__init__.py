"""The coordinator's side of air-gapped signing: it exports bundles and completes sessions from the answers."""
