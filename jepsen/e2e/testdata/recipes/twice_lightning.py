"""Trains a tiny model with Lightning; see volume_frameworks_test.go for the commands."""

import csv
import sys

import lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from lightning.pytorch.loggers import CSVLogger


class Model(lightning.LightningModule):
    def __init__(self, width: int) -> None:
        super().__init__()
        self.save_hyperparameters()
        self.layer = torch.nn.Linear(1, width)

    def describe(self) -> str:
        return f"width {self.hparams['width']}, sum {sum(p.sum().item() for p in self.parameters()):.6f}"

    def on_train_start(self) -> None:
        print("= start:", self.describe())

    def training_step(self, batch: torch.Tensor) -> torch.Tensor:
        loss = self.layer(batch).square().mean()
        self.log("loss", loss)
        return loss

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.SGD(self.parameters(), 0.1)


def train(model: Model, epochs: int, checkpoint: str | None) -> None:
    # The checkpoints, hparams.yaml and metrics.csv all share the volume's root.
    trainer = lightning.Trainer(
        max_epochs=epochs,
        callbacks=[ModelCheckpoint("out", save_last=True, enable_version_counter=False)],
        logger=CSVLogger("out", name="", version=""),
        log_every_n_steps=1,
        enable_progress_bar=False,
    )
    trainer.fit(model, torch.utils.data.DataLoader(torch.ones(2, 1)), ckpt_path=checkpoint)
    print("= model:", model.describe())
    print(f"= loss: {trainer.callback_metrics['loss'].item():.6f}")


def load() -> Model:
    return Model.load_from_checkpoint("out/last.ckpt", hparams_file="out/hparams.yaml")


match sys.argv[1:]:
    case ["train", width]:
        lightning.seed_everything(1)
        train(Model(int(width)), 2, None)
    case ["resume"]:
        train(load(), 3, "out/last.ckpt")
    case ["inspect"]:
        print("= model:", load().describe())
        with open("out/metrics.csv") as table:
            print(f"= loss: {float(list(csv.DictReader(table))[-1]['loss']):.6f}")
