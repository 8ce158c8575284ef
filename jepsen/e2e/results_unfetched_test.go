package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// awaitUnfetched waits until rc files --unfetched lists exactly these jobs, in this order.
func (u colleague) awaitUnfetched(flags string, jobs ...string) {
	u.c.t.Helper()
	u.c.Eventually(fmt.Sprint("rc files --unfetched ", flags, " to list ", jobs), func() error {
		out, err := u.try("rc files --unfetched -o json " + flags + " >list; ! grep in_use list >&2 && rc files --unfetched -o name " + flags)
		if err == nil && out != strings.Join(jobs, "\n") {
			err = fmt.Errorf("it lists %q", out)
		}
		return err
	})
}

func TestUnfetchedResultsOutliveTheHistoryAndStayPrivate(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	ann, bob := c.colleague("ann"), c.colleague("bob")
	run := func(u colleague, lines int) string {
		id := u.must(fmt.Sprintf("mkdir -p project; echo 1 >project/input; rc run --detach --sync project -- sh -c 'mkdir out; seq %d >out/weights; ln -s out/weights best'", lines))
		u.must("rc wait " + id)
		return id
	}
	medium, large, small, bobs := run(ann, 50_000), run(ann, 500_000), run(ann, 1), run(bob, 100_000)
	c.MustRC("settings", "max_finished", "0")
	c.Eventually("the jobs to leave the history", func() error {
		_, err := ann.try("for id in " + strings.Join([]string{medium, large, small, bobs}, " ") + "; do if rc describe $id; then exit 1; fi; done")
		return err
	})
	ann.awaitUnfetched("", large, medium, small)
	ann.says(0, "rc files --unfetched", large+` +3\.4 MB +\S+ +box +not in the job history`)
	ann.wants("rc files --unfetched --older-than 1h -o name", "")
	all := c.MustRC("files", "--unfetched", "--all-users", "-o", "json")
	if strings.Count(all, "job_id") != 4 || strings.Contains(all, "weights") {
		t.Errorf("want four jobs and no file name:\n%s", all)
	}

	bob.awaitUnfetched("", bobs)
	bob.fails("rc files --unfetched --user ann", "only an administrator")
	bob.fails("rc fetch "+large, "has left the history")
	bob.fails("rc files "+large+" --delete", "has left the history")
	c.says(t, 3, nil, "fetch", large, "--unfetched", "--as", "ann")
	bobsToken := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "bob", "--secret"))
	annsToken := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "ann", "--secret"))
	for token, want := range map[string]bool{annsToken: true, bobsToken: false} {
		if index := c.readAs(token, "/v1/hosts/box/unfetched/files?submitter=ann&job="+large); strings.Contains(index, "weights") != want {
			t.Errorf("the file names are shown: %v, want %v", !want, want)
		}
	}

	// Only a complete download counts as a fetch.
	ann.fails("mkdir -p "+large+"/out; echo mine >"+large+"/out/weights; rc fetch "+large, "out/weights")
	ann.wants("cat "+large+"/best; rm "+large+"/out/weights", "mine")
	ann.awaitUnfetched("", large, medium, small)
	ann.says(0, "rc fetch "+large, "fetched 1 file")
	ann.wants("seq 500000 | cmp - "+large+"/best; ls "+large, "best\nout")
	ann.awaitUnfetched("", medium, small)

	ann.says(0, "rc files "+small+" --delete", "deleted the files of job "+small)
	ann.says(2, "rc files --unfetched --delete", "--yes")
	ann.says(2, `rc files "" --unfetched --delete --yes`, "empty")
	ann.must("rc files --unfetched --older-than 1h --delete --yes")
	ann.awaitUnfetched("", medium)
	c.says(t, 0, []string{"deleted the unfetched results of 1 job"}, "files", "--unfetched", "--user", "ann", "--delete", "--yes")
	ann.awaitUnfetched("")
	bob.awaitUnfetched("", bobs)
	c.waitFiles(c.Agent, medium+"/best", 0)
	c.waitFiles(c.Agent, bobs+"/best", 1)

	c.PowerOff(c.Agent)
	bob.says(125, "rc files --unfetched", "incomplete for host box")
}

func TestAnUnfinishedArrayLosesOnlyTheResultsOfItsFinishedMembers(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	ann := c.colleague("ann")
	array := ann.must("rc run --detach --results model --each s=0,0.0,600 -- sh -c 'echo weights >model; sleep {s}'")
	c.waitFiles(c.Agent, "j-*/model", 3)
	members := strings.Fields(ann.must("rc jobs " + array + " -o name | sort"))
	stored := func() error {
		_, err := ann.try("rc files " + members[0] + " -o wide | grep controllers && rc files " + members[1] + " -o wide | grep controllers")
		return err
	}
	c.Eventually("the uploads", stored)
	ann.awaitUnfetched(array, members[:2]...)

	// This turns the first member's stored results into a last copy, which must go too.
	ann.says(0, "rc files "+members[0]+" --unfetched --delete --yes", "deleted the unfetched results of 1 job")
	ann.awaitUnfetched("", members[1])

	ann.says(125, "rc files "+array+" --purge", "has not ended")
	ann.says(0, "rc files "+array+" --delete", "kept the files of 1 unfinished member")
	c.waitFiles(c.Agent, "j-*/model", 1)
	ann.says(0, "rc files --unfetched", members[1]+` .* controllers`)
	ann.must("rc files --unfetched --host box --delete --yes")
	ann.awaitUnfetched("", members[1])
	ann.says(0, "rc files --unfetched --delete --yes -o json", `"kind": "last_copy"`)
	ann.awaitUnfetched("")
	c.waitFiles(c.Agent, "j-*/model", 1)
}

func TestTheSuggestedDownloadsEmptyTheListOfUnfetchedResults(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	ann := c.colleague("ann")
	id := ann.must("rc run --detach --results model -- sh -c 'seq 9 >model; " + bin.RC + " save; seq 99999 >model; seq 999 >log; exit 1'")
	ann.must("! rc wait " + id)
	for _, flag := range []string{"", " --unfetched", " --saved"} {
		c.Eventually("the advice with the flag"+flag, func() error {
			_, err := ann.try("rc files --unfetched 2>&1 | grep 'rc fetch " + id + flag + "$'")
			return err
		})
		ann.must("rc fetch " + id + flag)
	}
	ann.awaitUnfetched("")
}
