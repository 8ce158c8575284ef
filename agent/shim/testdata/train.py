"""Trains until the signal in $SIGNAL arrives, then writes a checkpoint.

The argument is the start method of the workers of the DataLoader.
"""
import os
import signal
import sys
import time

import torch
import torch.distributed as dist
from torch.utils.data import DataLoader


def main():
    received = []
    signal.signal(signal.Signals["SIG" + os.environ["SIGNAL"]], lambda *_: received.append(1))
    distributed = "TORCHELASTIC_RUN_ID" in os.environ
    if distributed:
        rank, size = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])
        dist.init_process_group("gloo", "file://" + os.path.abspath("store"), rank=rank, world_size=size)
    batches = iter(DataLoader(range(10**9), num_workers=2, multiprocessing_context=sys.argv[1]))

    def step():
        """Returns whether all ranks have the signal. It fails if a worker or a rank has died."""
        next(batches)
        time.sleep(0.1)
        warned = torch.tensor([len(received)])
        if distributed:
            dist.all_reduce(warned, dist.ReduceOp.MIN)
        return warned.item() > 0

    while not step():
        pass
    for _ in range(30):  # longer than the shim waits for the processes of a wrapper that has died
        step()
    if not distributed or dist.get_rank() == 0:
        torch.save(torch.ones(3), "checkpoint.pt")
    os.write(1, f"saved after {len(received)} signal\n".encode())


if __name__ == "__main__":
    main()
