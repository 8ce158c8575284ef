import sys

import jax
import recipe  # noqa: F401
from jax.experimental.multihost_utils import process_allgather

print("ranks", process_allgather(jax.process_index()).tolist())
sys.exit(int(sys.argv[1]) if jax.process_index() == 0 else 0)
