"""stop-polling.py PID: removes a process' TCP listeners from its epoll sets, as a failed epoll_ctl leaves them."""
import contextlib
import ctypes
import os
import select
import socket
import sys

PIDFD_GETFD = 438
pid = int(sys.argv[1])
# This program's own descriptors must not have the numbers of the listeners.
process = os.dup2(os.pidfd_open(pid), 900)


def borrow(fd, number):
    return os.dup2(ctypes.CDLL(None).syscall(PIDFD_GETFD, process, fd, 0), number)


listeners, pollers = [], []
for fd in map(int, os.listdir(f"/proc/{pid}/fd")):
    # Some descriptors are no sockets, and a connection may end meanwhile.
    with contextlib.suppress(OSError):
        if "eventpoll" in os.readlink(f"/proc/{pid}/fd/{fd}"):
            pollers.append(fd)
        with socket.socket(fileno=borrow(fd, 901)) as one:
            if one.family != socket.AF_UNIX and one.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                listeners.append(fd)

for poller in pollers:
    with select.epoll.fromfd(borrow(poller, 902)) as polled:
        for fd in listeners:
            # An entry's key is the socket and its number in the process. Not every thread polls every listener.
            with contextlib.suppress(FileNotFoundError):
                polled.unregister(borrow(fd, fd))
