"""Takes other people's payments from one channel to another, and lists what they earned."""
