package e2e

import "testing"

func TestTheEnvironmentHasTheSameRealPathInEveryJob(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("mkdir .venv; echo '*' >.venv/.gitignore; : >.venv/pyvenv.cfg") // as uv creates it
	const run = `rc run --setup '# host packages' `
	const look = `sh -ec 'mkdir .venv/new; realpath "$RC_ENV/bin"'`
	want := u.home + "/.venv/bin"
	u.wants(run+look, want)
	u.wants(run+"--rebuild "+look, want)
	u.wants(run+"--from last "+look, want)
	hold := u.says(1, run+"--keep 5m false", `rc ssh (\S+)`)
	u.wants("rc exec "+hold+" -- "+look+"; rc release "+hold+" >&2", want)
	u.wants("ls .venv", "pyvenv.cfg")
	u.says(1, run+"python -c 'import absent'", "uv pip install absent")
}
