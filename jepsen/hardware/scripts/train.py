"""Trains a small network deterministically, with DataLoader workers, and prints a digest of its weights."""

import os
import zlib

os.environ["CUBLAS_WORKSPACE_CONFIG"] = ":4096:8"  # deterministic matrix products require it

import torch


def main() -> None:
    torch.manual_seed(0)
    torch.use_deterministic_algorithms(True)
    model = torch.nn.Sequential(torch.nn.Linear(256, 1024), torch.nn.GELU(), torch.nn.Linear(1024, 256)).cuda()
    optimizer = torch.optim.AdamW(model.parameters())
    for batch in torch.utils.data.DataLoader(torch.randn(6400, 256), 64, num_workers=2, pin_memory=True):
        batch = batch.cuda(non_blocking=True)
        optimizer.zero_grad()
        (model(batch) - batch).square().mean().backward()
        optimizer.step()
    weights = torch.nn.utils.parameters_to_vector(model.parameters())
    print(f"digest={zlib.crc32(repr(weights.tolist()).encode())}")


if __name__ == "__main__":
    main()
