"""What a client reads from its data directory, without any network access.

Start with `records`, which reads the client's wallets. Creating and finding a data directory is in
`assent._device.directory`, and its file names are in `cluster.io.storage.datadir`.
"""
