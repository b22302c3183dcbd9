"""capture.py LINK TEXT [MAC…]: reads the frames of a link until SIGTERM, then prints how many there were, and how many had the text.

With MAC addresses, only frames from these senders count.
"""

import signal
import socket
import sys

ETH_P_ALL = 3
SO_RCVBUFFORCE = 33
BUFFER_BYTES = 256 << 20

link, text = sys.argv[1], sys.argv[2].encode()
senders = sys.argv[3:]
frames = readable = 0
with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL)) as capture:
    capture.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
    capture.bind((link, 0))
    # The frames that have arrived are still read.
    signal.signal(signal.SIGTERM, lambda *_: capture.setblocking(False))
    print("started", flush=True)
    while True:
        try:
            frame = capture.recv(65_536)
        except BlockingIOError:
            break
        if senders and frame[6:12].hex(":") not in senders:
            continue
        frames += 1
        readable += text in frame
print(f"{frames} frames, {readable} readable")
