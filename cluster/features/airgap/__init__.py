"""Air-gapped signers, and the files (bundles) that are carried to and from them.

`device` runs on the air-gapped signer and `coordinator` makes its bundles. The loose modules run at online parties.
"""
