package e2e

import "testing"

func TestLaterJobsReceiveTheFetchedResultsOfASweep(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	const sweep = `rc run --each n=1,2 -- sh -c 'find . -name "a-*" >seen; echo {n} >score' >&2`
	u.wants(sweep+"; "+sweep+"; cat a-*/j-*/seen; find a-*/* -name 'a-*'; git status --short", "")
	u.wants("rc run -- sh -c 'cat a-*/j-*/score; grep -c ^j- a-1/members.csv'", "1\n2\n1\n2\n2")
	// A member that is fetched alone has not deleted its files in the directory of the sweep.
	u.wants("rc fetch j-1 >&2; cat score a-1/j-1/score", "1\n1")
	u.says(1, "rc run --each n=1 cat a-1/j-1/score", "will not receive it")
}
