"""Trains a small network to tell three spirals apart, on a GPU or a CPU.

The program can be stopped at any time. Started again, it continues from its checkpoint, and ends
with the same weights as if it had not been stopped, if the GPU or CPU is of the same model.
"""

import argparse
import math
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

# With several threads, the order of sums would depend on the number of the host's CPUs, and so
# would the weights. The math libraries read this when they are loaded.
os.environ["OMP_NUM_THREADS"] = "1"

import torch
from matplotlib.figure import Figure
from torch import nn
from tqdm import tqdm

ARMS = 3
BATCH = 256


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--seed", type=int, default=0, help="seed of the weights and the data")
    parser.add_argument("--lr", type=float, default=3e-3, help="learning rate")
    parser.add_argument("--steps", type=positive, default=1500, help="length of the training")
    parser.add_argument("--width", type=positive, default=64, help="size of each hidden layer")
    parser.add_argument("--depth", type=positive, default=2, help="number of hidden layers")
    parser.add_argument("--out", type=Path, default="out", help="directory for the checkpoint and the plot")
    parser.add_argument("--save-every", type=float, default=600, help="seconds between checkpoints")
    return parser.parse_args()


def positive(text):
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def spirals(count, generator):
    """Returns random points, and the arm of each."""
    arm = torch.randint(ARMS, (count,), generator=generator)
    radius = torch.rand(count, generator=generator)
    angle = 2 * math.pi * (arm / ARMS + 1.5 * radius) + 0.35 * torch.randn(count, generator=generator)
    return torch.stack([radius * angle.cos(), radius * angle.sin()], dim=1), arm


class Training:
    """All state that the next step depends on. A checkpoint that lacks a part cannot continue exactly."""

    def __init__(self, args):
        self.settings = {name: getattr(args, name) for name in ("seed", "lr", "width", "depth")}
        self.steps = args.steps
        self.device = "cuda" if torch.cuda.is_available() else "cpu"
        torch.manual_seed(args.seed)
        layers = []
        for inputs in [2] + [args.width] * (args.depth - 1):
            layers += [nn.Linear(inputs, args.width), nn.ReLU()]
        self.model = nn.Sequential(*layers, nn.Linear(args.width, ARMS)).to(self.device)
        self.optimizer = torch.optim.Adam(self.model.parameters(), lr=args.lr)
        self.data = torch.Generator().manual_seed(args.seed)
        self.losses = []  # one for each step

    def step(self):
        points, arms = spirals(BATCH, self.data)
        loss = nn.functional.cross_entropy(self.model(points.to(self.device)), arms.to(self.device))
        self.optimizer.zero_grad()
        loss.backward()
        self.optimizer.step()
        self.losses.append(loss.item())

    @torch.no_grad()
    def predict(self, points):
        return self.model(points.to(self.device)).argmax(dim=1).cpu()

    def save(self, path):
        """Replaces the checkpoint in one step, so that a crash leaves the old or the new one."""
        state = {
            "settings": self.settings,
            "model": self.model.state_dict(),
            "optimizer": self.optimizer.state_dict(),
            "data": self.data.get_state(),
            "losses": self.losses,
            "finished": len(self.losses) >= self.steps,
        }
        partial = path.with_suffix(".partial")
        with open(partial, "wb") as file:
            torch.save(state, file)
            file.flush()
            os.fsync(file.fileno())
        partial.replace(path)

    def load(self, path):
        """Continues an unfinished training. After a finished one, the next begins anew."""
        state = torch.load(path, map_location="cpu")
        if state.get("finished"):
            return
        if state["settings"] != self.settings:
            sys.exit(f"{path} was trained with {state['settings']}; delete it, or choose another --out")
        self.model.load_state_dict(state["model"])
        self.optimizer.load_state_dict(state["optimizer"])
        self.data.set_state(state["data"])
        self.losses = state["losses"]
        print(f"continuing at step {len(self.losses)}")


def store_in_cluster():
    """Lets the checkpoint survive the loss of the host. Outside of a job, it does nothing."""
    if "RC_JOB_ID" in os.environ and shutil.which("rc"):
        with tqdm.external_write_mode():  # rc prints a line
            subprocess.run(["rc", "save"], check=False)


def plot(training, points, arms, path):
    figure = Figure(figsize=(9, 4), constrained_layout=True)
    curve, plane = figure.subplots(1, 2)
    curve.plot(training.losses, linewidth=0.6)
    curve.set(title="Training loss", xlabel="step", yscale="log")
    axis = torch.linspace(-1.05, 1.05, 200)
    regions = training.predict(torch.cartesian_prod(axis, axis)).reshape(len(axis), -1).T
    colours = {"cmap": "viridis", "vmin": 0, "vmax": ARMS - 1}
    plane.imshow(regions.tolist(), extent=(-1.05, 1.05, -1.05, 1.05), origin="lower", alpha=0.25, **colours)
    plane.scatter(*points.T.tolist(), c=arms.tolist(), s=4, **colours)
    plane.set(title="Test points and predicted regions")
    figure.savefig(path, dpi=120)


def main():
    args = parse_arguments()

    # rc sends TERM before it stops a job, and INT for Ctrl-C. The loop saves between two steps.
    stop = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT, getattr(signal, "SIGUSR1", signal.SIGTERM)):
        signal.signal(number, lambda *_: stop.set())

    training = Training(args)
    checkpoint = args.out / "checkpoint.pt"
    args.out.mkdir(parents=True, exist_ok=True)
    if checkpoint.exists():
        training.load(checkpoint)

    saved = time.monotonic()
    with tqdm(desc=f"training on {training.device}", initial=len(training.losses), total=args.steps, unit="step") as bar:
        while len(training.losses) < args.steps and not stop.is_set():
            training.step()
            bar.set_postfix(loss=f"{training.losses[-1]:.3f}", refresh=False)
            bar.update()
            if time.monotonic() - saved >= args.save_every:
                training.save(checkpoint)
                store_in_cluster()
                saved = time.monotonic()
    training.save(checkpoint)
    if len(training.losses) < args.steps:
        sys.exit(f"stopped at step {len(training.losses)}")  # not 0, so that no later job takes it as finished

    points, arms = spirals(2000, torch.Generator().manual_seed(2**31))  # the same for all seeds
    plot(training, points, arms, args.out / "plot.png")
    print(f"accuracy {(training.predict(points) == arms).float().mean():.3f}")


if __name__ == "__main__":
    main()
