package e2e

import "testing"

func TestARenamedProjectWorksAsBefore(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	for user, setup := range map[string]string{"ann": "true", "bob": "rm -rf .git; printf 'defaults:\\n  sync: .\\n' >.rc.yaml"} {
		u := c.inProject(user)
		u.must(setup + "; rc volume add data --ro; rc volume add out --outputs; rc run sh step")
		id := u.must("rc run --detach sh step")
		u.must("mv ../project ../renamed")
		u = u.beside("renamed")
		u.wants("rc wait --fetch "+id+" >&2; cat out/step", "2")
		u.wants("rc again "+id, "3")
		u.wants("rm -r ~/.cache; rc run --fetch sh step; cat out/step; echo out/*", "4\n4\nout/at-4 out/step")
		u.wants("echo edited >data/mine.csv; rc volume sync data >&2; rc run cat data/mine.csv", "edited")
	}
}
