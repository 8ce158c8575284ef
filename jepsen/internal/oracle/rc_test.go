package oracle

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"rcd/jepsen/e2e"
)

func TestRcPrintsWhatSlurmPrints(t *testing.T) { testOnRc(t, "alone", "quick") }

func TestRcSignalsAndStopsJobsAsSlurmDoes(t *testing.T) { testOnRc(t, "slow") }

func TestSnakemakeRunsOnRcAsOnSlurm(t *testing.T) {
	if _, err := exec.LookPath("snakemake"); err != nil {
		t.Skip("needs Debian's snakemake")
	}
	testOnRc(t, "snakemake")
}

// testOnRc runs groups of cases on a cluster with the hosts of the private Slurm.
func testOnRc(t *testing.T, groups ...string) {
	t.Setenv("RCD_RAFT_MULTIPLIER", "2.5") // a pause of a busy machine must not cost the controller its leadership
	programs, err := e2e.Build(t.TempDir())
	must(t, err)
	cluster := e2e.Start(t, programs, e2e.Options{Controllers: 1, Host: firstHost, Devices: gpus, Slots: 32, Labels: map[string]string{
		firstHost:  "model: NVIDIA A100-SXM4-80GB, partition: all",
		secondHost: "model: NVIDIA H100 80GB HBM3, partition: big, nvlink: true",
	}})
	cluster.AddHost(secondHost, 2*gpus)
	// The hosts of Slurm have all files of the client.
	cases, err := filepath.Abs("testdata")
	must(t, err)
	cluster.Share(cases)
	links := cluster.SharedDir()
	cluster.MustRC("slurm", "install", links)
	env := append(cluster.Env(e2e.ClientToken), "PATH="+links+":"+os.Getenv("PATH"))

	for _, group := range groups {
		eachCase(t, group, func(t *testing.T, c testCase) {
			want, err := withDifferences(c.file(recorded), c.file(differences))
			must(t, err)
			compare(t, want, c.run(t, cluster.SharedDir(), env))
		})
	}
}
