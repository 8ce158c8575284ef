package e2e

import "testing"

func TestSbatchRunsOnlyWhereTheProjectIs(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Slots: 1})
	if !c.Separate() {
		t.Skip("the hosts need their own file systems: run the tests as root")
	}
	far := c.AddHost("far", 2)
	u := c.inProject("ann")
	u.must("mkdir sub; echo mine >sub/file")

	options := u.says(1, "cd sub; rc sbatch --wrap 'cat file'", `on box, far,[^\n]*\n +Upload the project: add (.*) before`)
	u.says(0, "cd sub; rc sbatch --wait "+options+" --wrap 'grep mine file'", "Submitted")
	u.says(0, "rc sbatch --wait --chdir=/ --output=/dev/null --wrap true", "Submitted")

	// The job would otherwise go to the first host.
	c.onHost(far, "mkdir -p "+u.home+"; echo theirs >"+u.home+"/file")
	u.says(0, "rc sbatch --wait --wrap 'grep theirs file'", "on box, .*another host")

	c.Share(u.home)
	u.says(0, "rc sbatch --wait --output=shared.out --wrap 'cat sub/file'", `^Submitted`)
	u.wants("cat shared.out", "mine")
}
