"""Keeps the frameworks on the CPU, and turns their telemetry off.

Each Python of the environment imports this module when it starts, so that it also applies to jobs,
which do not inherit the variables of their test.
"""

import os

os.environ.update(
    CUDA_VISIBLE_DEVICES="",
    DO_NOT_TRACK="1",
    HF_HUB_DISABLE_TELEMETRY="1",
    HF_HUB_OFFLINE="1",
    MLFLOW_DISABLE_TELEMETRY="true",
    RAY_USAGE_STATS_ENABLED="0",
    WANDB_ERROR_REPORTING="false",
    WANDB_MODE="offline",
)
