"""Logs a loss for TensorBoard, and another one when the file "next" exists."""

import os
import time

from torch.utils.tensorboard import SummaryWriter

with SummaryWriter("runs") as writer:
    for step, gate in enumerate(["next", "end"]):
        writer.add_scalar("loss", 10 - step, step)
        writer.flush()
        while not os.path.exists(gate):
            time.sleep(0.1)
