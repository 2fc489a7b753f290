"""What a computer does for phones: the gateway, the app's files, the link, and their checks."""
