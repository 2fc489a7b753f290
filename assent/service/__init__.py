"""The wallet service: the process that finishes open payments unattended, and answers other devices' requests.

Start with `serving`, the main loop, and then `worker`, which runs one wallet. The loose modules decide when work is
done and in which thread. The work itself is in `assent._client`, and the front ends are `assent.http` and
`assent.phone`.
"""
