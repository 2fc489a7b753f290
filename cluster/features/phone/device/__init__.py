"""The phone app's logic: pairing with a cluster, running as a signing node or an approver, and storing state."""
