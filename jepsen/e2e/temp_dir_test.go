package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// socketInTemp binds a socket where a DataLoader's workers do.
const socketInTemp = `/usr/bin/python3 -c 'from multiprocessing.connection import Listener; Listener(family="AF_UNIX").close()'`

// awaitNoTempDirs waits until hosts have no temporary directory of a lease in a parent.
func (c *Cluster) awaitNoTempDirs(parent string, hosts ...*Proc) {
	c.t.Helper()
	for _, host := range hosts {
		c.Eventually("the removal of the temporary directories", func() error {
			if left, err := filepath.Glob(host.Path(parent + "/rc-????????????")); err != nil || len(left) > 0 {
				return fmt.Errorf("%s has %q, error %v", host.ID, left, err)
			}
			return nil
		})
	}
}

func TestEachLeaseHasItsOwnTemporaryDirectory(t *testing.T) {
	t.Parallel()
	s, home := startWithAccount(t, "/bin/sh")
	c := s.Cluster
	const box = "box:gpu0"

	// Both members of an array write their fold before either reads it.
	array := c.submit("run", "--detach", "--each", "fold=a,b", "--", "sh", "-ec", `echo {fold} >$TMPDIR/train.csv; : >~/{fold}
		until [ -e ~/a -a -e ~/b ]; do sleep 0.02; done
		[ $(cat $TMPDIR/train.csv) = {fold} ]; mkdir -p $TMPDIR/a/b; chmod 500 $TMPDIR/a; `+socketInTemp)
	c.MustRC("wait", array, "--timeout", "1m")

	c.MustRC("run", "-d", box, "--", "sh", "-ec", `mkdir $TORCHINDUCTOR_CACHE_DIR; echo kernel >$TORCHINDUCTOR_CACHE_DIR/k`)
	c.wantOutput("kernel\n700\n", "run", "-d", box, "--", "sh", "-c", `cd $TORCHINDUCTOR_CACHE_DIR; cat k; stat -c %a ..`)
	c.wantOutput(home+"\n", "run", "-d", box, "--env", "TMPDIR="+home, "--", "printenv", "TMPDIR")

	_, _, _ = c.exitOf("", "run", "-d", box, "--keep", "5m", "--", "sh", "-c", `echo $RC_JOB_ID >~/failed; echo trace >$TMPDIR/f; exit 3`)
	failed := s.line(filepath.Join(home, "failed"))
	c.wantOutput("trace\n", "exec", failed, "--", "sh", "-c", `cat $TMPDIR/f`)
	c.MustRC("release", c.job(failed).KeptBy)

	c.MustRC("service", "set", "files", "--", "sh", "-c", `echo $TMPDIR >~/service; exec /usr/bin/python3 -m http.server -b 127.0.0.1 -d $TMPDIR {port}`)
	ofService := s.line(filepath.Join(home, "service"))
	if _, err := os.Stat(c.Agent.Path(ofService)); err != nil || !strings.HasPrefix(ofService, "/tmp/rc-") {
		t.Errorf("the service has %q: %v", ofService, err)
	}
	c.MustRC("service", "stop", "files")
	c.awaitNoTempDirs("/tmp", c.Agent)

	hold := s.hold(box)
	s.must("ssh", "rc-"+hold, `echo shared >$TMPDIR/f`)
	c.wantOutput("shared\n", "exec", hold, "--", "sh", "-c", `cat $TMPDIR/f && rm -r $TMPDIR`)
	c.MustRC("exec", hold, "--", "sh", "-c", `: >$TMPDIR/again`)
	c.PowerOff(c.Agent)
	c.Agent.Start(t)
	c.awaitNoTempDirs("/tmp", c.Agent)
}

func TestTheTasksOfAScriptShareItsTemporaryDirectoryOnEachHost(t *testing.T) {
	t.Parallel()
	if !canSeparate() {
		t.Skip("only root can give each host its own /tmp: run the tests as root")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	const scratch = "/tmp/scratch"
	submit := func(inherited string, args ...string) *batchJob {
		t.Helper()
		j := &batchJob{Cluster: c, t: t, dir: c.SharedDir()}
		cmd, stdout, stderr := c.RC(t.Context(), append([]string{"sbatch", "--parsable", "--gpus-per-node", "1"}, args...)...)
		cmd.Dir, cmd.Env = j.dir, append(cmd.Env, "TMPDIR="+inherited)
		if err := cmd.Run(); err != nil {
			t.Fatalf("sbatch: %v\n%s", err, stderr)
		}
		j.number = strings.TrimSpace(stdout.String())
		j.id = "j-" + j.number
		return j
	}
	login := "RC_CONTROLLER=" + c.Nodes[0].URL + " RC_TOKEN=" + AdminToken
	// The first srun expands TMPDIR on the script's host, and the second on each task's.
	j := submit(scratch, "-N", "2", "--wrap", `set -e
		srun sh -c "echo \$SLURMD_NODENAME >>$TMPDIR/host"
		srun --export=NONE /bin/sh -c 'cat $TMPDIR/host' | sort
		cat $TMPDIR/host | wc -l; echo ${TMPDIR%/rc-*}
		mkdir $TMPDIR/sub
		TMPDIR=$TMPDIR/sub `+login+` sbatch --parsable -G1 -o next --wrap 'echo ${TMPDIR%/rc-*}; echo >ready; sleep 600' >id`)
	j.ends("succeeded")
	j.want("the output", j.file(""), "box\nfar\n1\n"+scratch+"\n")
	j.await("ready")
	j.want("the parent in a job that it has submitted", j.file("next"), scratch+"\n")
	c.MustRC("kill", "j-"+strings.TrimSpace(j.file("id")))
	c.awaitNoTempDirs(scratch, c.Agent, far)

	long := filepath.Join("/tmp", strings.Repeat("x", 80))
	j = submit(long, "--wrap", socketInTemp+` && echo ${TMPDIR%/rc-*}`)
	j.ends("succeeded")
	j.want("the parent instead of a long one", j.file(""), "/tmp\n")

	j = submit(long, "--export=ALL,TMPDIR="+scratch, "--wrap", `echo $TMPDIR; srun printenv TMPDIR`)
	j.ends("succeeded")
	j.want("the value of --export", j.file(""), scratch+"\n"+scratch+"\n")
	c.awaitNoTempDirs("/tmp", c.Agent, far)
}

func TestOnlyItsOwnerCanDownloadAModelFromTMPDIR(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	ann, bob := c.colleague("ann"), c.colleague("bob")
	download := ann.says(0, `rc run -n -d box:gpu0 -- sh -c 'umask 000; echo weights >$TMPDIR/model.pt'`, `to download it: (.*)`)
	bob.must("rc wait $(rc hold box:gpu0 --ttl 1h --reason busy --detach) --for scheduled")
	bob.fails(download, "denied")
	ann.wants(download+"; cat j-*-models/model.pt", "weights")
}
