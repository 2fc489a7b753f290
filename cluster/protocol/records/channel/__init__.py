"""The bodies of the records about Lightning channels, and how large values are cut into them."""
