package oracle

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"rcd/internal/testing/exe"
	"rcd/internal/testing/sandbox"
	"rcd/internal/testing/slurm"
	"rcd/internal/testing/tiers"
)

var record = flag.Bool("oracle.record", false, "write the output on real Slurm into the cases")

func TestMain(m *testing.M) {
	sandbox.Init()
	os.Exit(tiers.Run(m))
}

func TestSlurmPrintsWhatIsRecorded(t *testing.T) {
	if !sandbox.Isolated() {
		runInSandbox(t)
		return
	}
	cluster, err := slurm.Start(t.Context(), slurm.Config{
		GPUs: gpus, CPUs: 64,
		Nodes: []slurm.Node{
			{Name: firstHost, GPUType: "a100", Settings: "RealMemory=65536"},
			{Name: secondHost, GPUType: "h100", Settings: "RealMemory=65536 Features=nvlink"},
		},
		Settings: []string{"PartitionName=big Nodes=" + secondHost, "SchedulerParameters=batch_sched_delay=0,sched_interval=1"},
	})
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Close()) })

	// Slurm's own sacct needs a database.
	programs := t.TempDir()
	must(t, exe.Copy("testdata/sacct.sh", filepath.Join(programs, "sacct")))
	cluster.Env = append(cluster.Env, "PATH="+programs+":"+os.Getenv("PATH"))

	test := func(t *testing.T, c testCase) {
		output := c.run(t, t.TempDir(), cluster.Env)
		if *record {
			c.record(t, output)
		} else {
			compare(t, c.file(recorded), output)
		}
	}
	eachCase(t, "alone", test)
	var slow sync.WaitGroup
	defer slow.Wait()
	slow.Go(func() { eachCase(t, "slow", test) })
	eachCase(t, "quick", test)
	if _, err := exec.LookPath("snakemake"); err == nil { // else TestSnakemakeRunsOnRcAsOnSlurm reports the skip
		eachCase(t, "snakemake", test)
	}
}

// runInSandbox runs the test again in a network of its own, because Slurm listens on all addresses.
func runInSandbox(t *testing.T) {
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/bin:/usr/sbin")
	if _, err := exec.LookPath("slurmctld"); err != nil {
		t.Skip("needs Debian's slurm-wlm")
	}
	dir, err := os.MkdirTemp("", "oracle-") // that of t.TempDir is too long for the sockets of Slurm
	must(t, err)
	defer func() { must(t, os.RemoveAll(dir)) }()
	pattern := "^" + t.Name() + "$"
	if _, cases, ok := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); ok {
		pattern += "/" + cases
	}
	args := []string{"-test.run=" + pattern}
	if *record {
		args = append(args, "-oracle.record")
	}
	code, err := sandbox.Isolate(t.Context(), dir, args...)
	if errors.Is(err, sandbox.ErrNoNamespaces) {
		t.Skip("needs root:", err)
	}
	must(t, err)
	if code != 0 {
		t.Errorf("the test in the sandbox exited with code %d; its output is above", code)
	}
}
