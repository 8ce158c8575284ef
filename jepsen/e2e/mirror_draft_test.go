package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestALargeProjectsNextJobStartsFromADraft(t *testing.T) {
	t.Parallel()
	// The host needs its own disk, because it prepares no draft on one that is nearly full.
	c := startPerUserWith(t, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 400}}, "true")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("mkdir src; seq 3000 | split -l 1 -d -a 4 - src/; touch src/empty; rc wait $(rc run --detach rm src/0002)")
	var drafts []string
	c.Eventually("a draft", func() (err error) {
		if drafts, err = filepath.Glob(c.Agent.Path(c.Agent.DataDir + "-files/tmp-*/src/empty")); len(drafts) == 0 {
			return errors.Join(err, errors.New("the host has none"))
		}
		return nil
	})
	prepared := c.onHost(c.Hosts[0], "stat -c '%i %.9Z' "+c.Agent.DataDir+"-files/tmp-*/src/2999")
	u.wants("rc run stat -c '%i %.9Z %U' src/2999", prepared+" rc-ann")

	u.must("echo x >src/0000; rm src/0001")
	u.wants("rc run sh -c 'cat src/000[0-2]; find src ! -user rc-ann'", "x\n3")
}

func TestTheNextJobOfAPrivateAccountInheritsAnUntouchedCheckpoint(t *testing.T) {
	t.Parallel()
	c := startPerUserWith(t, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 400}}, "true")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("rc run sh -c 'mkdir out; yes | head -c 64M >out/model; echo 1 >out/step'")
	// Each job prints its inputs, and then changes one. On a busy host, a job may get a copy instead.
	const job = `rc run sh -c 'stat -c "%i %w" out/model; cat out/step; find out ! -user rc-ann; echo 2 >out/step'; echo 1 >out/step`
	var last string
	c.Eventually("two jobs with the same file", func() error {
		before := last
		last = u.must(job)
		if !strings.HasSuffix(last, "\n1") {
			t.Fatalf("the job printed %q, want the uploaded step and no file of another user", last)
		}
		if last != before {
			return fmt.Errorf("the job printed %q after %q", last, before)
		}
		return nil
	})
}
