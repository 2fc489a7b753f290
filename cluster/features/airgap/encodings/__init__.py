"""Encodings (file, text, QR codes) that carry data to and from an air-gapped signer. They do no I/O."""
