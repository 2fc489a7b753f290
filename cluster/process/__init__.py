"""A machine becomes a running process: its directory opened, the loop, the lines, the control socket, hardening."""
