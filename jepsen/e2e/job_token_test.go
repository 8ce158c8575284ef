package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/auth/jobtoken"
)

// usesItsToken is a job on two hosts without a login. Its first attempt starts commands on both, and requeues
// itself after the file go exists.
const usesItsToken = `
set -e
cd "$DIR"
until [ $NODE_RANK = 0 ] || [ -e done ]; do sleep 0.05; done
[ $NODE_RANK = 0 ] || exit 0
rc describe $RC_JOB_ID -o name
echo "$RC_JOB_TOKEN" > token$RC_ATTEMPT
if [ $RC_ATTEMPT = 2 ]; then
	RC_TOKEN=$(cat token1) rc describe $RC_JOB_ID || echo "old token: $?"
	touch done
	exit
fi
env | grep ^RC_JOB_TOKEN | cut -c -46
rc exec j-2 -- sh -c 'echo "far: $RC_DEVICE"; rc describe j-1 -o name; exit 3' || echo "exit: $?"
echo fed | rc exec $RC_JOB_ID -- cat
one=$(rc run --in j-2 --detach -- sleep 100)
two=$(rc run --in j-1 --detach -- sleep 100)
rc kill $one $two
rc wait $one $two || rc logs $one
rc ps || echo "ps: $?"
rc run -- true || echo "run: $?"
rc exec $RC_JOB_ID --env COPY="$RC_JOB_TOKEN" -- true || echo "copy: $?"
touch ready
until [ -e go ]; do sleep 0.05; done
rc requeue $RC_JOB_ID
sleep 100
`

func TestAJobUsesItsTokenAcrossRestartsOfLeaderAndAgent(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	c.AddHost("far", 2)
	dir := c.SharedDir()
	c.MustRC("run", "--detach", "--hosts", "2", "--gpus", "1", "--env", "DIR="+dir, "--env", "RC_CONFIG="+filepath.Join(dir, "none"),
		"--env", "PATH="+filepath.Dir(bin.RC)+":"+os.Getenv("PATH"), "--", "sh", "-c", usesItsToken)
	t.Cleanup(func() {
		if t.Failed() {
			stdout, stderr, _ := c.exitOf("", "logs", "j-1")
			t.Log(stdout, stderr)
		}
	})
	c.Eventually("the first commands", func() error {
		_, err := os.Stat(filepath.Join(dir, "ready"))
		return err
	})
	c.Leader().End(syscall.SIGKILL)
	for _, host := range c.Hosts {
		host.End(syscall.SIGKILL)
		host.Start(t)
	}
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.MustRC("wait", "j-1", "j-2")
	output := c.MustRC("logs", "j-1")
	for _, want := range []string{
		"j-1\n", "RC_JOB_TOKEN=rcjob1_" + strings.Repeat("*", 26), "far: far:gpu0", "exit: 3", "fed", "ps: 77", "run: 77", "copy: 2", "old token: 77",
	} {
		if !strings.Contains(output, want) {
			t.Errorf("the output has no %q", want)
		}
	}
	if audit := c.MustRC("audit"); !strings.Contains(audit, "job j-1") {
		t.Errorf("the audit does not name the job:\n%s", audit)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "token2")); err != nil || !jobtoken.Contains(text) {
		t.Errorf("the second attempt has the token %q: %v", text, err)
	}
}
