"""Behaves like stopped.py on two hosts, without torch: the ranks agree on the step, and only rank 0 saves."""

import os
import signal
import socket
import subprocess
import time
from pathlib import Path

RANK = os.environ["NODE_RANK"]
ADDRESS = ("127.0.0.1", int(os.environ["MASTER_PORT"]))


def report(text):
    print(f"attempt {os.environ['RC_ATTEMPT']} rank {RANK} {text}.", flush=True)


def connect():
    if RANK == "0":
        return socket.create_server(ADDRESS).accept()[0]
    while True:
        try:
            return socket.create_connection(ADDRESS)
        except ConnectionRefusedError:
            time.sleep(0.02)


peer = connect()
worker = subprocess.Popen(["sleep", "1000"])
signals = []
if RANK == "0":  # so rank 1 always exits without a signal of its own
    signal.signal(signal.SIGTERM, lambda *_: signals.append(1))
checkpoint = Path("checkpoint")
step = int(checkpoint.read_text()) if checkpoint.exists() else 0
report(f"starts at step {step}")
votes = 0
while not votes:
    time.sleep(0.02)
    step += 1
    votes = len(signals)
    peer.send(bytes([votes]))
    votes += peer.recv(1)[0]
if RANK == "0":
    time.sleep(0.3)  # rank 1 ends first
    assert worker.poll() is None
    checkpoint.write_text(str(step))
worker.kill()
report(f"stops at step {step}")
