package e2e

import "testing"

func TestADownloadedCheckpointStaysWhole(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("rc volume add out --on box --outputs")
	const train = `sh -c 'mkdir -p out/final; cd out/final; for f in config.json loss.csv weights; do echo $0 >$f; done; truncate -s 11M weights'`
	const show = `show() { for f in config.json loss.csv weights; do head -c1 $1/final/$f; done; echo; }; `

	// Only the file listing, not the name, shows that this file contains weights. Fetching it must
	// also download the configuration beside it.
	u.must("rc run --no-mirror --sync . --no-fetch " + train + " 1; rc fetch last out/final/weights")
	replace := u.says(0, "rc run "+train+" 2", `your copy of out/final/config.json and 1 more is outdated.*Download: (.*)`)
	u.wants(show+"rc fetch last --force; rc fetch last --watch; show out", "121")
	u.says(0, replace, `moved your previous out/final/config.json and 1 more to .rc/trash/`)
	u.wants(show+"show out; head -qc1 .rc/trash/*/out/final/*", "222\n11")

	// The job's account cannot read the new configuration.
	u.must("rc run " + train + " 3; rc run chmod 0 out/final/config.json")
	u.says(125, "rc fetch last out/final", "left the checkpoint in out/final unchanged")
	u.wants(show+"show out", "232")

	array := u.says(0, "rc run --each n=4,5 "+train+" {n}", `from array (a-\d+)`)
	u.wants(show+"rc fetch "+array+" out/final/weights; rc run sh -c 'for f in out/a-*/*/final/*; do echo 6 >$f; done' >&2; for d in out/a-*/*; do show $d; done", "464\n565")
}
