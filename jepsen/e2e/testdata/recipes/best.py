"""Trains with Lightning for a number of epochs, of which epoch 1 is the best. recipe.py has the manual's lines."""

import functools
import sys
from pathlib import Path

import lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)

    def on_train_start(self):
        self.first = self.current_epoch

    def training_step(self, batch):
        self.log("loss", abs(self.current_epoch - 1.0))
        return self.layer(batch).square().mean()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.1)


model = Model()
names = {
    "ModelCheckpoint": ModelCheckpoint,
    "Trainer": functools.partial(lightning.Trainer, max_epochs=int(sys.argv[1]), enable_progress_bar=False),
    "model": model,
    "data": torch.utils.data.DataLoader(torch.ones(1, 1)),
}
exec(Path("recipe.py").read_text(), names)
best = Path(names["checkpoint"].best_model_path).resolve(strict=True).relative_to(Path.cwd())
print("started at epoch", model.first, "and the best is", best)
