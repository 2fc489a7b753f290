"""Lets peers offer channels that they fund, tries an opening without committing to it, and accepts one."""
