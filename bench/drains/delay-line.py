"""Joins two tun links with a delay: delay-line.py ONE OTHER SECONDS.

Not every kernel has netem. Node.js reads such a link only in its thread pool, which is too slow for downloads.
"""
import collections
import contextlib
import fcntl
import os
import select
import struct
import sys
import time

# From linux/if_tun.h.
TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
PACKET_BYTES_MAX = 2048


def open_tun(name):
    fd = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    return fd


one, other, delay = open_tun(sys.argv[1]), open_tun(sys.argv[2]), float(sys.argv[3])
peers = {one: other, other: one}
underway = collections.deque()

while True:
    timeout = max(0, underway[0][0] - time.monotonic()) if underway else None
    readable, _, _ = select.select(peers, [], [], timeout)
    for fd in readable:
        with contextlib.suppress(BlockingIOError):
            while True:
                underway.append((time.monotonic() + delay, peers[fd], os.read(fd, PACKET_BYTES_MAX)))
    while underway and underway[0][0] <= time.monotonic():
        _, fd, packet = underway.popleft()
        # A link that is down drops packets.
        with contextlib.suppress(OSError):
            os.write(fd, packet)
