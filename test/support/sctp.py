"""A server and clients with the kernel's SCTP.

sctp.py serve PORT [NAME]       answers each message with its name, the client's address and the message's length
sctp.py ask HOST PORT [BYTES]   sends one message and prints the answer, or "refused"
sctp.py load HOST PORT SECONDS  does so again and again; prints how many were answered, and the first failure
"""

import socket
import sys
import threading
import time

TIMEOUT_S = 120
# Without pauses, a load would take an emulator's only processor.
PAUSE_S = 0.02
END = b"."


def answer(association, name, client):
    length = 0
    with association:
        while part := association.recv(65_536):
            length += len(part)
            if part.endswith(END):
                association.sendall(f"{name} {client} {length}".encode())
                length = 0


def serve(port, name=socket.gethostname()):
    server = socket.socket(socket.AF_INET6, socket.SOCK_STREAM, socket.IPPROTO_SCTP)
    server.bind(("::", int(port)))
    server.listen(100)
    while True:
        association, (address, *_) = server.accept()
        client = address.removeprefix("::ffff:")
        threading.Thread(target=answer, args=(association, name, client), daemon=True).start()


def ask(host, port, size=1):
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_SCTP) as association:
        association.settimeout(TIMEOUT_S)
        association.connect((host, int(port)))
        association.sendall(END.rjust(int(size)))
        return association.recv(1024).decode()


def load(host, port, seconds):
    answered, failure = 0, ""
    end = time.monotonic() + float(seconds)
    while time.monotonic() < end and failure == "":
        try:
            ask(host, port)
            answered += 1
            time.sleep(PAUSE_S)
        except OSError as error:
            failure = f" {error}"
    return f"{answered}{failure}"


command, *words = sys.argv[1:]
try:
    print({"serve": serve, "ask": ask, "load": load}[command](*words))
except ConnectionRefusedError:
    print("refused")
