"""The commands for a device without a network, and how their bundles are carried."""
