"""The logic of an air-gapped signer, without I/O. It verifies a bundle (file from a coordinator) and builds a reply.

Start with `attend`. `cluster.main.offline_node` assembles the signer, and its workflows are in
`assent._device.airgap`.
"""
