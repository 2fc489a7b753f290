"""The wire protocol: a struct for each kind of message, the table of kinds, and the codec."""
