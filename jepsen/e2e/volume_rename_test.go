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

	u := c.inProject("eve")
	dir := u.says(0, "rc volume add out --outputs", `is at (\S+)`)
	u.says(2, "rc run sh -c 'sh step; touch out/w.pt'; "+commitAll+"git clean -fdxq; rc run true", "which you deleted")

	// A project without declared volumes gets its ID from the first fetch.
	run := "rc run --sync . --fetch --volume out=" + dir + ":outputs sh step"
	u.wants("mkdir ../plain; cp step ../plain; cd ../plain; "+run, "2")
	u.wants("mv ../plain ../renamed; cd ../renamed; "+run+"; cat out/step", "3\n3")
}

func TestANewVolumeGetsWholeCheckpointsOrNone(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must(`rc volume add out --outputs
		rc run sh -c 'cd out; mkdir left part whole; touch left/config.json left/loss.csv part/config.json whole/config.json
			truncate -s 11M left/model.pt part/model.pt part/optimizer.pt whole/model.pt'
		rc fetch last out/whole out/part/model.pt; cp -a . ../copy`)
	const uploaded = "out/left/loss.csv out/part/config.json out/part/model.pt out/whole/config.json out/whole/model.pt"
	const told = `(?s)no checkpoint in "out/left",.*lacks "out/part/optimizer.pt",`
	copied := u.beside("copy")
	copied.says(0, "rc volume add", told)
	copied.wants("rc run sh -c 'echo out/*/*'", uploaded)
	copied.wants("echo out/left/*", "out/left/config.json out/left/loss.csv")

	u.says(0, "rc volume remove out --delete --yes; rc volume add", told)
	u.wants("rc run sh -c 'echo out/*/*'", uploaded)
}
