"""The online half of air-gapped signing."""
