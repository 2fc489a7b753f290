"""The commands that set up, run and watch one device."""
