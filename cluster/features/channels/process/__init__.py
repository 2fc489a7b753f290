"""The sockets, threads and files of channel members and of the host."""
