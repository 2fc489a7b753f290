"""The coordinator's side of air-gapped signing: it exports request files (bundles) and imports the signed replies.

Start with `handler`.
"""
