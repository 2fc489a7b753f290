"""Optional features. Nothing below this package imports it."""
