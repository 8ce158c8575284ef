package e2e

import "testing"

func TestAgainRefusesAStepWhoseDependencyIsNotDone(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	detach := func(verb string, args ...string) string {
		return c.submit(append([]string{verb, "--detach"}, args...)...)
	}
	prepare := detach("run", "--", "sleep", "1000")
	step := detach("run", "--after", prepare, "--", "true")
	cleanup := detach("run", "--after-any", prepare, "--", "true")
	c.wantRefusal("add --after "+prepare, "again", step)
	c.wantRefusal("add --after-any "+prepare, "again", cleanup)

	c.MustRC("kill", prepare)
	c.exitOf("", "wait", prepare, step, cleanup)
	c.wantRefusal("add --after-any "+prepare, "again", step)
	c.MustRC("again", step, "--after-any", prepare)
	c.MustRC("again", cleanup)
	c.says(t, 0, []string{"did not succeed"}, "again", step, "--no-wait")

	rerun := detach("again", prepare)
	c.wantRefusal("add --after "+rerun, "again", step)
	c.MustRC("kill", rerun)
	c.exitOf("", "wait", rerun)
	c.MustRC("again", rerun, "--", "true")
	c.MustRC("again", step)
}
