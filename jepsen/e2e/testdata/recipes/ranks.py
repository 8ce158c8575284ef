"""Takes one step of a distributed training, in which the gradient of each process is its rank."""

import os

import torch
import torch.distributed as dist

dist.init_process_group("gloo")
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(1, 1))
model(torch.tensor([float(dist.get_rank())])).backward()
os.write(1, f"mean of {dist.get_world_size()} ranks: {model.module.weight.grad.item()}\n".encode())
dist.barrier()
dist.destroy_process_group()
