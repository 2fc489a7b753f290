"""One inbox on every kind of device: what waits for an answer, and what a typed id means.

Each module whose name begins with "at" serves one kind of device. The text and the prompts are in
`assent.cli.inbox`.
"""
