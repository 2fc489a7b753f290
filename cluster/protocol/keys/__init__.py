"""The seed, the keys derived from it, and the encryption (sealing) of secrets at rest."""
