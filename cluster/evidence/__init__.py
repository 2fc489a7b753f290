"""Letters that convict their sender, before anybody and offline."""
