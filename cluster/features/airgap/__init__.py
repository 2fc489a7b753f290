"""Air-gapped signers, and the files (bundles) that are carried to and from them."""
