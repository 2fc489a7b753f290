"""One inbox on every kind of device: what waits for an answer, and what a typed id means."""
