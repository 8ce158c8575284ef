"""Runs a few GPU operations, so that JAX preallocates its memory. Waits for SIGUSR1 like work.c."""

import os
import signal
import sys
import threading

released = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: released.set())

import jax
import jax.numpy as jnp

on_gpu = jax.default_backend() == "gpu"
print(f"gpu={on_gpu:d}", flush=True)
if sys.argv[1:] == ["platform"]:
    sys.exit()
if not on_gpu:
    sys.exit("JAX computes on the CPU")

images = jnp.ones((8, 64, 64, 64))
jax.lax.conv(images @ images, jnp.ones((64, 64, 3, 3)), (1, 1), "SAME").block_until_ready()
jnp.linalg.svd(images[0, 0])[1].block_until_ready()
reserved = jax.devices()[0].memory_stats()["bytes_limit"]
print(f"pid={os.getpid()} allocated={reserved >> 20} ready=1", flush=True)
released.wait(180)
