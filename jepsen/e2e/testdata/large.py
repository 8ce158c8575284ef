"""Trains embeddings of 3 GB, and continues from checkpoints/last.pt if that exists.

Usage: large.py [STEP...]. After each of these steps, it waits for SIGUSR1, saves and exits.
"""
import hashlib
import os
import signal
import sys
import threading

import torch

STEPS, ROWS, WIDTH, CHECKPOINT = 30, 750_000, 1000, "checkpoints/last.pt"
stop = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: stop.set())

torch.set_num_threads(1)
if os.path.exists(CHECKPOINT):
    weights, random, step = torch.load(CHECKPOINT)
    torch.set_rng_state(random)
else:
    torch.manual_seed(1)
    weights, step = torch.rand(ROWS, WIDTH), 0
model = torch.nn.Embedding.from_pretrained(weights, freeze=False, sparse=True)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)

print(os.environ["RC_DEVICE"], "starts at step", step, flush=True)
while step < STEPS:
    rows = torch.randint(ROWS, (256,))
    optimizer.zero_grad()
    torch.nn.functional.mse_loss(model(rows).sum(1), rows.float().sin()).backward()
    optimizer.step()
    step += 1
    if str(step) in sys.argv[1:]:
        print(os.environ["RC_DEVICE"], "waits at step", step, flush=True)
        stop.wait()
        os.makedirs("checkpoints", exist_ok=True)
        torch.save((model.weight.detach(), torch.get_rng_state(), step), CHECKPOINT)
        sys.exit(0)

os.makedirs("out", exist_ok=True)
with open("out/weights", "w") as f:
    print(hashlib.sha256(model.weight.detach().numpy()).hexdigest(), file=f)
