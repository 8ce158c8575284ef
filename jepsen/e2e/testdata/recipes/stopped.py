"""Trains without an end with the framework in its argument. recipe.py has the manual's lines."""

import functools
import os
import signal
import sys
import time
from pathlib import Path

import torch

RANK = os.environ.get("RANK", "0")
names = {"os": os, "signal": signal, "sys": sys, "torch": torch}
steps = []


def report(text):
    os.write(1, f"\nattempt {os.environ['RC_ATTEMPT']} rank {RANK} {text}.\n".encode())


def begin(step):
    if not steps:
        report(f"starts at step {step}")
    steps.append(step)
    time.sleep(0.05)


def trainer():
    import transformers

    class Model(torch.nn.Linear):
        def forward(self, x):
            begin(names["trainer"].state.global_step)
            return {"loss": super().forward(x).square().mean()}

    arguments = functools.partial(
        transformers.TrainingArguments,
        max_steps=10**6, save_steps=10**6, dataloader_num_workers=1, use_cpu=True, report_to="none", disable_tqdm=True,
    )
    names.update(
        Trainer=transformers.Trainer,
        TrainerCallback=transformers.TrainerCallback,
        TrainingArguments=arguments,
        get_last_checkpoint=transformers.trainer_utils.get_last_checkpoint,
        model=Model(1, 1),
        data=[{"x": torch.ones(1)}] * 10**5,
    )


def lightning():
    import lightning

    class Model(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.layer = torch.nn.Linear(1, 1)

        def training_step(self, batch):
            begin(self.global_step)
            return self.layer(batch).square().mean()

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), 0.1)

    names.update(
        Trainer=functools.partial(lightning.Trainer, max_epochs=-1, enable_progress_bar=False, logger=False),
        Callback=lightning.Callback,
        ModelCheckpoint=lightning.pytorch.callbacks.ModelCheckpoint,
        model=Model(),
        data=torch.utils.data.DataLoader(torch.ones(10**5, 1), num_workers=1),
    )


def loop():
    torch.distributed.init_process_group("gloo")

    class Training:
        count = 0

        def done(self):
            return False

        def step(self):
            begin(self.count)
            torch.distributed.all_reduce(torch.ones(1))
            self.count += 1

        def load(self, path):
            self.count = torch.load(path)

        def save(self, path):
            torch.save(self.count, path)

    names.update(training=Training(), checkpoint=Path("checkpoint.pt"), device="cpu")


globals()[sys.argv[1]]()
try:
    exec(Path("recipe.py").read_text(), names)
finally:
    if steps:
        report(f"stops at step {steps[-1] + 1}")
