"""The logic of an air-gapped signer, without I/O. It verifies a bundle (file from a coordinator) and builds a reply."""
