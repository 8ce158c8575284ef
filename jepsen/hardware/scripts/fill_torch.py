"""Uses PyTorch's GPU libraries, and then allocates until PyTorch refuses. Waits for SIGUSR1 like work.c."""

import os
import signal
import threading

MIB = 1 << 20
os.environ["NCCL_SOCKET_IFNAME"] = "lo"  # NCCL listens even with a single rank

released = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: released.set())

import torch

# Each library loads code and workspaces that the allocator's cap does not cover.
images = torch.randn(8, 64, 64, 64, device="cuda", requires_grad=True)
torch.nn.Conv2d(64, 64, 3).cuda()(images).sum().backward()
images = images.detach()
torch.nn.functional.scaled_dot_product_attention(*[images.half()] * 3)
torch.linalg.svd(images[0, 0] @ images[0, 1])
torch.fft.fft(images)
torch.distributed.init_process_group("nccl", store=torch.distributed.HashStore(), rank=0, world_size=1)
torch.distributed.all_reduce(images)

# Without a cap, this stops at half of the GPU, which exceeds the part.
blocks = []
try:
    while torch.cuda.memory_reserved() < torch.cuda.mem_get_info()[1] // 2:
        blocks.append(torch.zeros(32 * MIB, dtype=torch.uint8, device="cuda"))
except torch.OutOfMemoryError:
    pass
print(f"pid={os.getpid()} allocated={torch.cuda.memory_reserved() // MIB} ready=1", flush=True)
released.wait(180)
torch.distributed.destroy_process_group()
