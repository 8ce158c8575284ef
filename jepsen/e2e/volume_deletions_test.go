package e2e

import "testing"

func TestTheLocalCopyOfAnOutputVolumeMatchesTheVolume(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("rc volume add out --on box --outputs; rc volume add data --ro")

	download := u.says(0, `rc run sh -c 'cd out; mkdir ck; echo 7 >ck/tag; touch p1 p2 p3; mkdir m; truncate -s 11M m/model.pt'`,
		`left 1 large file \(.*\) on box: out/m/model.pt. Download: (.*)`)
	u.must(download + "; rc fetch last out/p3")
	u.says(0, `rc run sh -c 'rm out/p? out/m/model.pt; echo job >out/p4'`, `(?s)moved out/p1 and 1 more to .rc/trash/.*kept your out/m/model.pt and 1 more`)
	u.wants("echo out/*; cd .rc/trash/*; echo out/*", "out/ck out/m out/p3 out/p4\nout/p1 out/p2")
	u.says(0, "echo own >out/p4; rc run --ignore-changes --no-mirror --sync . --fetch sh -c 'echo new >out/p4'", "kept your out/p4")
	u.wants("rc fetch last --force; cat out/p4* .rc/displaced/*/out/p4", "new\nown")

	// Each hint prints a command that fixes the failure.
	u.must(u.says(1, "rc run --each c=ck cat out/{c}/tag", `Run again: (.*)`))
	u.must("rc run --each n=1 touch out/f; rc run --each n=1 true; ls out/a-*/j-*/f out/p4")
	u.must(u.says(1, "rc run touch data/cache", `Make it writable: (.*)`) + "; rc run touch data/cache")

	u.must("rm -r out; rc run test -e out/p4; rc run touch out/m/model.pt") // only weights make a deletion count
	clearOut := u.says(2, "rm -r out; rc run true", `weights in "out", which you deleted(?s).*permanently: ([^\n]*)`)
	u.must("rc run --ignore-changes test -e out/p4; rc run true; rc fetch")
	u.wants(clearOut+" --yes >&2; rc run touch out/p5; cat out/p4 out/p5 out/ck/tag", "new\n7")

	// Commands that name a job from before a move use the volume on its new host.
	old := u.must("id=$(rc run --detach sh -c 'echo box >out/where; touch out/p6'); rc wait $id >&2; rc fetch $id; echo $id")
	u.must("rc volume move far --yes; rc run --no-mirror --sync . --no-fetch sh -c 'echo far >out/where; rm out/p6'")
	u.wants("rc fetch "+old+"; cat out/where; test ! -e out/p6", "far")
	u.wants("rc cp step "+old+":out/sent; rc cp "+old+":out/where "+old+":out/relayed; rc files "+old+" out -o name; rc cp "+old+":out/relayed -",
		"out/p5\nout/relayed\nout/sent\nout/where\nfar")

	// After rc volume remove, rc no longer fetches from that volume. A new volume at the same path
	// does not move the files that came from the old one to the trash.
	u.says(0, "rc volume remove out; rc fetch "+old, "no longer this project's volume")
	u.must("mv out kept; rc volume add out --on far; mv kept out; rc run touch out/p7")
	u.says(0, "rc fetch "+old, "no longer this project's volume")
	u.wants("cat out/where out/p7; test ! -e out/sent", "far")
}
