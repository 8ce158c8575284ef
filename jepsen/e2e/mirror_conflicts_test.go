package e2e

import "testing"

func TestOnePastedCommandResolvesAConflict(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u := c.inProject("ann")
	const warning = `warning: this job will not see.*Put them in place: (.*)`
	u.must("rc run sh step; echo mine >out/loss.png")
	id := u.says(0, "rc run sh -c 'sh step; echo plot >out/loss.png'", `rc fetch (\S+) --force`)
	u.says(0, "rc run --explain", id+" --force")
	u.says(0, "rc run --each n=1 true", warning)
	u.says(2, "rc fetch "+id+" out --force", "cannot be combined")
	command := u.says(2, "rc run cat out/step", "its results are in "+id+"/"+fetchStep)

	c.MustRC("settings", "max_finished", "1")
	c.Eventually("the job to leave the history", func() error {
		_, err := u.try("! rc describe " + id)
		return err
	})
	c.MustRC("settings", "max_finished", "1000")
	u.says(0, "cd data; "+command, `\.rc/displaced/`)
	u.wants("rc run sh -c 'echo out/* $(cat out/step)' 2>../log; grep -c warning ../log || true", "out/at-2 out/loss.png out/step 2\n0")
	u.wants("cat .rc/displaced/*/out/loss.png .rc/displaced/*/out/at-1/w; echo j-*", "mine\n1\nj-*")
}

func TestMirroredDeletionsAreRecoverable(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must("rc run sh -c 'sh step; sh step'")
	u.says(3, "rc run sh -c 'rm -r out; sh step; exit 3'", `\.rc/trash/`)
	u.wants("rc run sh -c 'echo out/*'; cat .rc/trash/*/out/at-2/w", "out/at-1 out/step\n2")

	id := u.must("rc run --detach sh -c 'sh step; sh step; mkdir out/runs; echo 1 >out/runs/events; sleep 600'")
	u.c.Eventually("the events of the running job", func() error {
		_, err := u.try("rc fetch " + id + " out/runs && test -s out/runs/events")
		return err
	})
	u.wants("rc kill "+id+" >&2; rc wait --fetch "+id+" >&2 || true; echo out/*", "out/at-3 out/runs out/step")

	u.says(0, "rc run --results out mv out old", `\.rc/trash/`)
	u.wants("cat .rc/trash/*/out/at-3/w; git status --short", "3")
}
