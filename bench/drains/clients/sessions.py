"""Sends POSTs with one session of `requests` for each connection. Prints [connection, loss] after each."""
import json
import os
import random
import sys
import threading
import time

import requests

url, certificate, body, connections, pause_max, timeout = sys.argv[1:]


def first_cause(error):
    """The first error of input or output that led to this one."""
    first = error
    while error := error.__context__:
        if isinstance(error, OSError):
            first = error
    return first


def post(session):
    try:
        status = session.post(url, body, verify=certificate, timeout=float(timeout)).status_code
        return None if status == 200 else f"status {status}"
    except requests.RequestException as error:
        return type(first_cause(error)).__name__


def serve(connection):
    session = requests.Session()
    while True:
        time.sleep(random.uniform(0, float(pause_max)))
        os.write(1, f"{json.dumps([connection, post(session)])}\n".encode())


for number in range(int(connections)):
    threading.Thread(target=serve, args=(number,)).start()
