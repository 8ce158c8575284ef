import os
import sys

import ray
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy as OnNode


@ray.remote
def rank():
    return int(os.environ["NODE_RANK"])


ray.init()
calls = [rank.options(scheduling_strategy=OnNode(node["NodeID"], soft=False)).remote() for node in ray.nodes()]
print("ranks", sorted(ray.get(calls)))
sys.exit(int(sys.argv[1]))
