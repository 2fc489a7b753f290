"""Encodings that carry a bundle across an air gap: a file, text or QR codes. They do no I/O and ignore its content."""
