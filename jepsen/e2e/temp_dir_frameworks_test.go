package e2e

import (
	"strings"
	"testing"
)

// compileAndLoad prints the sum of a dataset from two workers, and how often torch.compile has found
// its graph in the cache.
const compileAndLoad = `
import torch
from torch._dynamo.utils import counters

if __name__ == "__main__":
    total = 0
    for strategy in "file_descriptor", "file_system":
        torch.multiprocessing.set_sharing_strategy(strategy)
        total += sum(int(batch.sum()) for batch in torch.utils.data.DataLoader(torch.arange(10), num_workers=2))
    torch.compile(lambda x: x.sin() + 1)(torch.ones(4))
    print(total, counters["inductor"]["fxgraph_cache_hit"])
`

func TestPyTorchLoadsDataInTheLongestTMPDIRAndKeepsItsCompiledCode(t *testing.T) {
	c := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1})
	parent := "/tmp/" + strings.Repeat("x", 42)
	for _, want := range []string{"90 0\n", "90 1\n"} {
		c.wantOutput(parent+"\n"+want, "run", "-n", "--env", "RC_TMPDIR_PARENT="+parent, "--",
			"sh", "-c", `echo ${TMPDIR%/rc-*}; exec python -c "$0"`, compileAndLoad)
	}
	c.awaitNoTempDirs(parent, c.Agent)
}
