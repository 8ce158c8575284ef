# The flags that rc run uses in this directory.
defaults:
  sync: .                                    # start in a copy of this directory
  setup: uv pip install -r requirements.txt  # once on each host, and again when that file changes
  fetch: true                                # bring the checkpoint and the plot back
  mirror: true                               # the next job gets them too
  interactive: true                          # colors, input() and breakpoint()
profiles:
  # rc run --profile long python train.py --steps 10000000
  long: {max-runtime: 4h, grace-signal: TERM@5m, requeue: true}
