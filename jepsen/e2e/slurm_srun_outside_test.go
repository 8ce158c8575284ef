package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

// The oracle has the cases that work as in Slurm.
func TestSrunOutsideOfAJobRunsOnTheClientsStreams(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Slots: 2})
	c.AddHost("far", 2)
	c.MustRC("slurm", "install", filepath.Join(c.Dir, "links"))
	me := slurmUser{c, t, c.SharedDir(), ClientToken}
	me.want("echo in | srun -Q -N2 --gres=gpu:1 -l cat | sort", "0: in 1: in")
	const token = "hf_4f1c9a7e5b2d8c3a"
	me.want("HF_TOKEN="+token+" LABEL_KEY=sentiment srun -Q printenv HF_TOKEN LABEL_KEY | cat; ls", token+" sentiment")
	me.want("export HF_TOKEN="+token+"; srun -Q test $HF_TOKEN", "")
	if list := c.MustRC("jobs", "-o", "json"); !strings.Contains(list, "srun") || strings.Contains(list, token) {
		t.Errorf("want the jobs of srun without their arguments:\n%s", list)
	}
	me.want(`srun -Q -t 5 sh -c 'scontrol show job $SLURM_JOB_ID' | grep -o -e BatchFlag=. -e TimeLimit=........ -e Command=sh -e StdOut`,
		"BatchFlag=0 TimeLimit=00:05:00 Command=sh")
	me.want("srun -Q -J endless yes 2>/dev/null | head -n 1", "y")
	me.await("sacct -n -P --name endless -o State", "CANCELLED")
}
