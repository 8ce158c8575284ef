"""Trains a tiny model with the Hugging Face Trainer; see volume_frameworks_test.go for the commands."""

import json
import sys

import torch
from transformers import GPT2Config, GPT2LMHeadModel, Trainer, TrainerCallback, TrainingArguments
from transformers.trainer_utils import get_last_checkpoint


def describe(model: GPT2LMHeadModel) -> str:
    return f"width {model.config.n_embd}, sum {sum(p.sum().item() for p in model.parameters()):.6f}"


class Start(TrainerCallback):
    def on_train_begin(self, args, state, control, model: GPT2LMHeadModel, **kwargs) -> None:
        print("= start:", describe(model))


def train(config: GPT2Config, steps: int, checkpoint: str | None) -> None:
    model = GPT2LMHeadModel(config)
    args = TrainingArguments(
        "out", max_steps=steps, save_steps=2, save_total_limit=2, report_to="none", disable_tqdm=True
    )
    rows = [{"input_ids": [1, 2, 3], "labels": [1, 2, 3]}] * 8
    trainer = Trainer(model, args, train_dataset=rows, callbacks=[Start()])
    metrics = trainer.train(resume_from_checkpoint=checkpoint).metrics
    trainer.save_model("out/final")
    trainer.save_metrics("train", metrics)
    trainer.save_state()
    print("= model:", describe(model))
    print(f"= loss: {metrics['train_loss']:.6f}")


torch.set_num_threads(1)
match sys.argv[1:]:
    case ["train", width]:
        # At these widths, the weights exceed 10 MiB.
        train(GPT2Config(vocab_size=50_000, n_positions=4, n_embd=int(width), n_layer=1, n_head=1), 4, None)
    case ["resume"]:
        last = get_last_checkpoint("out")
        train(GPT2Config.from_pretrained(last), 6, last)
    case ["inspect"]:
        print("= model:", describe(GPT2LMHeadModel.from_pretrained("out/final")))
        with open("out/train_results.json") as results:
            print(f"= loss: {json.load(results)['train_loss']:.6f}")
