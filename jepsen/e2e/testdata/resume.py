"""Trains a small network, and continues from out/last.pt if that exists.

Usage: resume.py LIMIT RC. The file LIMIT has the step at which the training waits, so that a test can stop it there.
"""
import hashlib
import os
import signal
import subprocess
import sys
import threading

import torch

STEPS, SAVE_AT, CHECKPOINT = 60, 40, "out/last.pt"
limit, rc = sys.argv[1:]
stop = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: stop.set())

torch.set_num_threads(1)
torch.manual_seed(1)
model = torch.nn.Sequential(
    torch.nn.Linear(64, 1024), torch.nn.ReLU(), torch.nn.Dropout(0.1),
    torch.nn.Linear(1024, 1024), torch.nn.ReLU(), torch.nn.Linear(1024, 1))
optimizer = torch.optim.Adam(model.parameters(), lr=1e-3)
step = 0
if os.path.exists(CHECKPOINT):
    state = torch.load(CHECKPOINT)
    model.load_state_dict(state["model"])
    optimizer.load_state_dict(state["optimizer"])
    torch.set_rng_state(state["random"])
    step = state["step"]


def report(text):
    print(f"attempt {os.environ['RC_ATTEMPT']} on {os.environ['RC_DEVICE']} {text} step {step}", flush=True)


def checkpoint():
    os.makedirs("out", exist_ok=True)
    torch.save({"model": model.state_dict(), "optimizer": optimizer.state_dict(), "random": torch.get_rng_state(), "step": step}, CHECKPOINT)


def at_limit():
    with open(limit) as f:
        return step >= int(f.read() or 0)


report("starts at")
while step < STEPS:
    if at_limit():
        report("waits at")
    while at_limit() and not stop.wait(0.05):
        pass
    if stop.is_set():
        checkpoint()
        sys.exit(0)
    x = torch.randn(32, 64)
    loss = torch.nn.functional.mse_loss(model(x), x.sin().sum(1, keepdim=True))
    optimizer.zero_grad()
    loss.backward()
    optimizer.step()
    step += 1
    if step == SAVE_AT:
        checkpoint()
        subprocess.run([rc, "save", "--quiet"], check=True)

with open("out/weights", "w") as f:
    print(hashlib.sha256(b"".join(p.detach().numpy().tobytes() for p in model.parameters())).hexdigest(), file=f)
