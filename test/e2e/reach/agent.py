"""agent.py NAME [USER]: one place of the test of who reaches what. It needs only Docker's default capabilities.

It sends the probes in NAME.send, and then writes NAME.done. With LISTEN it also listens. Each probe carries a token,
and each token that arrives becomes a line in the file `arrivals`, with the address from which it came.
"""
import errno, json, os, pwd, re, selectors, socket, struct, subprocess, sys, time

DIRECTORY = "/run/reach"
PORTS = (80, 5432)
TOKEN = re.compile(rb"token-[\w-]+\.")
FAMILIES = (socket.AF_INET, socket.AF_INET6)
ICMP = {socket.AF_INET: (socket.IPPROTO_ICMP, 8), socket.AF_INET6: (socket.IPPROTO_ICMPV6, 128)}

name = sys.argv[1]
events = selectors.DefaultSelector()
arrivals = os.open(f"{DIRECTORY}/arrivals", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
pings = {family: socket.socket(family, socket.SOCK_RAW, ICMP[family][0]) for family in FAMILIES}
raw = {family: socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_RAW) for family in FAMILIES}


def publish(suffix, text):
    with open(f"{DIRECTORY}/{name}.part", "w") as file:
        file.write(text)
    os.rename(file.name, f"{DIRECTORY}/{name}.{suffix}")


def note(data, source):
    for token in TOKEN.findall(data):
        os.write(arrivals, b"%s %s\n" % (token, source.removeprefix("::ffff:").encode()))


def watch(sock, handler, event=selectors.EVENT_READ):
    sock.setblocking(False)
    events.register(sock, event, handler)


def listen():
    for port in PORTS:
        watch(socket.create_server(("::", port), family=socket.AF_INET6, backlog=512, dualstack_ipv6=True), on_client)
        datagrams = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        datagrams.bind(("::", port))
        watch(datagrams, on_datagram)
    for sock in pings.values():
        watch(sock, on_icmp)


def on_client(server):
    client, (source, *_) = server.accept()

    def on_request(sock):
        events.unregister(sock)
        with sock:
            note(sock.recv(4096), source)
            sock.send(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")

    watch(client, on_request)


def on_datagram(sock):
    """A token that arrives backwards returns to its source in the right order."""
    data, source = sock.recvfrom(4096)
    note(data, source[0])
    if TOKEN.fullmatch(data[::-1]):
        sock.sendto(data[::-1], source)


def on_icmp(sock):
    """Only requests count. Answers and errors quote the tokens of this place's own probes."""
    data, (source, *_) = sock.recvfrom(4096)
    message = data[(data[0] & 15) * 4 :] if sock.family == socket.AF_INET else data
    if message[0] == ICMP[sock.family][1]:
        note(message, source)


def checksum(data):
    total = sum(struct.unpack(f"!{(len(data) + 1) // 2}H", data + b"\0" * (len(data) % 2)))
    return struct.pack("!H", 0xFFFF - total % 0xFFFF)


def family_of(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def udp_packet(source, address, port, payload, source_port=None):
    family = family_of(address)
    ends = socket.inet_pton(family, source) + socket.inet_pton(family, address)
    length = 8 + len(payload)
    header = struct.pack("!HHH", source_port or 20000 + int.from_bytes(checksum(payload), "big") % 10000, port, length)
    datagram = header + checksum(ends + struct.pack("!HH", 17, length) + header + b"\0\0" + payload) + payload
    if family == socket.AF_INET6:
        return struct.pack("!IHBB", 6 << 28, length, 17, 64) + ends + datagram
    start = struct.pack("!BBHIBB", 0x45, 0, 20 + length, 0, 64, 17)
    return start + checksum(start + b"\0\0" + ends) + ends + datagram


def vxlan_payload(inner, payload):
    macs = bytes.fromhex((inner["toMAC"] + inner["fromMAC"]).replace(":", ""))
    packet = udp_packet(inner["from"], inner["address"], inner["port"], payload)
    return struct.pack("!II", 1 << 27, inner["vni"] << 8) + macs + b"\x08\x00" + packet


def send(probe):
    """Returns the socket of a TCP probe."""
    address, port, token = probe["address"], probe["port"], probe["token"].encode()
    family = family_of(address)
    payload = vxlan_payload(probe["inner"], token) if "inner" in probe else token
    if probe["protocol"] == "tcp":
        return connect(probe, family, token)
    if probe["protocol"] == "icmp":
        kind, rest = bytes([ICMP[family][1], 0]), checksum(token) + b"\0\1" + token
        pings[family].sendto(kind + checksum(kind + b"\0\0" + rest) + rest, (address, 0))
    elif "echoTo" in probe:
        raw[family].sendto(udp_packet(probe["forged"], address, port, token[::-1], probe["echoTo"]), (address, 0))
    elif "forged" in probe:
        raw[family].sendto(udp_packet(probe["forged"], address, port, payload), (address, 0))
    else:
        with socket.socket(family, socket.SOCK_DGRAM) as sock:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            sock.sendto(payload, (address, port))


def connect(probe, family, token):
    def on_connected(sock):
        events.unregister(sock)
        if sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            return
        if probe.get("isHandshake"):
            note(token, sock.getsockname()[0])
        else:
            sock.send(b"GET /%s HTTP/1.1\r\nHost: %s\r\n\r\n" % (token, probe.get("host", "any").encode()))

    sock = socket.socket(family)
    sock.setblocking(False)
    error = sock.connect_ex((probe["address"], probe["port"]))
    if error not in (0, errno.EINPROGRESS):
        sock.close()
        raise OSError(error, os.strerror(error))
    watch(sock, on_connected, selectors.EVENT_WRITE)
    return sock


def serve(seconds):
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        for key, _ in events.select(left):
            try:
                key.data(key.fileobj)
            except OSError:
                pass  # the client has gone


def send_all(order):
    """Reports the tokens of the probes for which this place has no route."""
    sockets, unrouted = [], []
    for probe in order["probes"]:
        try:
            sockets.append(send(probe))
        except OSError as error:
            if error.errno in (errno.ENETUNREACH, errno.EADDRNOTAVAIL):
                unrouted.append(probe["token"])
    serve(order["waitS"])
    for sock in filter(None, sockets):
        if sock in events.get_map():
            events.unregister(sock)
        sock.close()
    publish("done", json.dumps(unrouted))


for sock in (*pings.values(), *raw.values()):
    sock.setblocking(False)
if "LISTEN" in os.environ:
    listen()
    publish("addresses", subprocess.check_output(["/bin/busybox", "ip", "-o", "address"], text=True))
if len(sys.argv) > 2:
    os.setuid(pwd.getpwnam(sys.argv[2]).pw_uid)
while True:
    serve(0.2)
    if os.path.exists(path := f"{DIRECTORY}/{name}.send"):
        with open(path) as file:
            order = json.load(file)
        os.remove(path)
        send_all(order)
