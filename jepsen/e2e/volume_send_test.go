package e2e

import "testing"

// sendWay matches the command behind a label in a message.
func sendWay(label string) string { return label + ` on the host: (.*)` }

func TestOnePastedCommandEndsEachSizeLimit(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	c.MustRC("settings", "max_bundle_bytes", "2000000")
	u := c.inProject("ann")

	const train = "rc run -d far:gpu0 --results out sh -c 'sh step; head -c 3M /dev/zero >out/big'"
	u.wants(train, "1")
	u.must(u.says(2, train, sendWay("checkpoints")))
	u.says(0, train, `(?s)--results does not cover volume "out".*far:rc-volumes/ann/.*volumes on far: out \(outputs\).*\n2\n`)
	u.says(0, "rc again j-1 --mirror", `(?s)current contents.*\n3\n`)
	u.says(2, "rc run --from j-1:out true", "does not cover volume")
	u.says(0, "rc run --each n=1 sh step", "starts with an empty out/")

	const count = "cd sub; rc run wc -c ../data/big"
	u.must("mkdir sub; head -c 3M /dev/zero >data/big")
	u.must("cd sub; " + u.says(1, count, sendWay("data")))
	u.wants(count, "3145728 ../data/big")

	// A project above the limit is copied directly, and still gets its volumes. It must have no
	// generated files, such as the table of the sweep.
	u.must("rm -r a-*; mkdir -p set/raw; touch set/a.yaml; git add set; head -c 3M /dev/zero >set/raw/big")
	u.must(u.says(0, "rc run grep 3 out/step", sendWay("data")))
	u.must("rc run --each n=1 ls set/raw/big set/a.yaml")
	u.says(2, "rc run --without volume --volume set=/tmp true", `would hide "set/a.yaml"`)
	u.says(3, "rc run --volume out=typo:a --volume data= --volume set/raw=typo:b true", "no such host")

	u.must("mkdir -p ../sets/a; echo 1 >../sets/a/x")
	u.must(u.says(1, "rc run cat ../sets/a/x", sendWay("data")))
	u.wants("rc run cat ../sets/a/x", "1")

	u.must("rc hold far:gpu0 --detach --ttl 1h --reason test")
	id := u.must("rc run -d far:gpu0 --detach true")
	u.says(0, "rc run --detach true", id+` has not finished and also uses volume "out"`)
}
