package e2e

import "testing"

func TestAFetchedBuildProductYieldsToEditedSources(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u := c.inProject("ann")
	u.env = append(u.env, "NO_PYTHON="+c.withoutPython(t))
	u.must(`echo '*.so' >>.gitignore; echo old >k.c; echo 'defaults: {mirror: true, setup: cp k.c k.so}' >.rc.yaml`)
	u.wants(`rc run --env $NO_PYTHON sh -c 'echo $(cat k.c) debug >k.so'; rc run --env $NO_PYTHON cat k.so`, "old debug")
	u.wants("echo new >k.c; rc run --env $NO_PYTHON cat k.so; rc run --env $NO_PYTHON cat k.so", "new\nnew")
	u.wants(`rc run --env $NO_PYTHON sh -c 'echo $(cat k.c) debug >k.so'; rc run --env $NO_PYTHON cat k.so`, "new debug")
	u.wants("echo old >k.c; rc run --env $NO_PYTHON cat k.so", "old")
}
