"""The sockets, threads and files of channel members (start with `member_process`) and of the host (`host`)."""
