package e2e

import "testing"

func TestPushUpdatesRunningJobs(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	eventually := func(script string) {
		t.Helper()
		c.Eventually(script, func() error {
			_, err := u.try(script)
			return err
		})
	}
	// A job's logs can arrive before its host has reported the start, which rc push requires.
	awaitRunning := func(printID string) {
		t.Helper()
		c.waitJob(u.must(printID), "running")
	}
	start := func(flags string) string {
		t.Helper()
		id := u.must("echo v1 >lib; rc run --detach " + flags + " sh -c 'echo started $(cat lib); exec sleep infinity'")
		eventually("rc logs " + id + " | grep started")
		u.env = append(u.env, "J="+id)
		awaitRunning("echo $J")
		return id
	}

	for _, flags := range []string{"--no-mirror --sync .", "--mirror --setup true"} {
		start("-d box:gpu0 " + flags)
		u.says(0, "rc push $J", "up to date")
		u.says(0, "echo v2 >lib; echo x >data/ignored; echo x >.netrc; rc push $J -o json; rm .netrc", `"written":\["lib"\]`)
		u.says(0, "seq 400000 >big; ln -s lib link; rc push $J; rm big link", "pushed 2 files")
		u.wants("echo v3 >lib; rc fetch $J; rc cp $J:l?b . >&2; cat lib; rc exec -n $J -- cat link", "v3\nv2")
		u.must("rc push $J; rc exec -n $J -- sh -c 'echo job >>lib; mkdir -p out; echo saved >out/nb; echo saved >nb'")
		u.says(0, "rc push $J", "skipped 1 file that the job has changed: lib")
		u.wants("rc fetch $J; cat lib", "v3\njob")
		u.says(0, "echo edited >nb; rc push $J", "pushed 1 file .*: nb")
		u.says(0, "echo saved >nb; rc push $J", "pushed 1 file .*: nb")
		u.says(0, "echo local >>out/nb; echo code >>nb; rc push $J", "pushed 1 file .*: nb")
		u.wants("rc exec -n $J -- cat out/nb; rm out/nb; rc fetch $J", "saved")
		u.says(2, "mkdir -p ../other; cd ../other; rc push $J", "different directory")
		fetch := u.says(0, "rc exec -n $J -- touch late; rc release $J", `1 unfetched file.*Fetch: (.*)`)
		u.must(fetch + "; rm late nb out/nb")
		u.says(125, "rc push $J", "has ended")
	}

	u.env = append(u.env, "J="+u.must("echo v1 >lib; rc run --detach -d box:gpu0 sh -c 'echo started; until grep v2 lib; do sleep 0.1; done'"))
	eventually("rc logs $J | grep started")
	awaitRunning("echo $J")
	u.must("echo v2 >lib; touch extra; rc push $J; rc wait $J; echo v1 >lib; rm extra")
	for _, flags := range []string{"", "--from $J"} {
		u.wants("rc run -d box:gpu0 "+flags+" sh -c 'test ! -e extra && cat lib'", "v1")
	}

	source := u.must("rc run --detach sh -c 'echo tuned >>step'")
	start("--from " + source)
	u.says(0, "rc push $J; rc release $J", "up to date")

	id := start("-d box:gpu0")
	c.colleague("bob").says(0, "! rc push "+id, "only its owner")
	u.says(0, "q=$(rc run --detach -d box:gpu0 true); rc push $q; rc kill $q", "has not started")
	u.must("echo v2 >lib; rc push $J; rc requeue $J")
	eventually("rc exec -n $J -- grep v1 lib")
	u.wants("rc exec -n $J -- sh -c 'echo job >>lib'; rc fetch $J; cat lib; rm -r $J; rc release $J", "v2")

	u.env = append(u.env, "J="+u.must("rc run --detach --hosts 2 sh -c 'echo started; until grep v9 lib; do sleep 0.1; done'"))
	eventually("rc logs $J | grep -c started | grep 2")
	awaitRunning("echo $J")
	u.must("echo v9 >lib; rc push $J; rc wait $J")

	u.env = append(u.env, "J="+u.says(1, "rc run --keep 5m false", `rc ssh (\S+)`))
	u.wants("rc exec -n $J -- touch debugged; echo fix >lib; rc push $J; rc exec -n $J -- cat lib", "fix")
	u.must(u.says(0, "rc release $J", `Fetch: (.*)`) + "; rm debugged")

	hold := u.says(0, "rc hold --ttl 1h --reason test --detach", `rc run --in (\S+) --mirror`)
	u.says(2, "rc push "+hold, "does not contain your project")
	start("--mirror --setup true --in " + hold)
	u.says(0, "echo v2 >lib; rc push $J", "pushed 1 file")
	u.must("rc run --in " + hold + " --no-fetch touch inside")
	u.must(u.says(0, "rc release "+hold, `Fetch: (.*)`) + "; rm inside")

	const set = "rc service set lab --detach -- sh -c 'touch $RC_JOB_ID.txt; echo started $RC_JOB_ID; exec sleep infinity'"
	u.must(set)
	for _, end := range []string{set, "rc service stop lab; rc service start lab --detach", "rc service rm lab"} {
		eventually("rc logs lab | grep started | grep -vw " + id)
		awaitRunning(`rc logs lab | sed -n 's/^started //p' | tail -n 1`)
		u.says(0, "echo more >>lib; rc push lab", "pushed 1 file")
		id = u.says(0, end, `1 unfetched file.*Fetch: rc fetch (\S+)`)
		u.must("rc wait " + id + " || true; rc fetch " + id + "; rm " + id + "/" + id + ".txt")
	}
	u.must(set)
	eventually("rc fetch lab; rm j-*.txt")
}
