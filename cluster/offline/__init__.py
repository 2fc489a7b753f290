"""The air-gapped signer's logic: it verifies an imported bundle and produces the answer, without doing any I/O."""
