"""Encodings (file, text, QR codes) that carry data to and from an air-gapped signer. They do no I/O.

`series` and `armour` write a bundle, and `collector` reads every form. What a bundle holds is in
`cluster.features.airgap.protocol`.
"""
