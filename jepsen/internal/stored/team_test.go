package stored

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/wire"
)

// team describes what exists from feature level 5 on. An archive has one team in its snapshot, and
// one only in its log.
type team struct {
	Name    string `json:"name"`    // of its group, whose only member is ann, and which admits no guests
	Limited string `json:"limited"` // the token of a user with a hard limit of one device
	Served  string `json:"served"`  // has ended with the file "large", which only its host has
}

// host returns the name of the group's host, which has not joined.
func (t team) host() string { return "host-of-the-" + t.Name }

// journalPath lists the first jobs. Their entries have left the Raft log, so only the journal of
// the first controller has them.
const journalPath = "/v1/raft/log?since=1&n=100"

// leaveTeam adds a team. It follows leavePipeline, which limits the size of stored results.
func (w *writer) leaveTeam(name string) {
	if !w.supports(command.LevelGroups) {
		return
	}
	t := team{Name: name, Limited: w.createToken("client", "limited-"+name, "--secret").Token}
	w.admin("group", "set", name, "--members", "ann", "--hosts", t.host(), "--guests", "none")
	w.admin("quota", "set", "limited-"+name, "--max", "1")
	t.Served = w.submit("run", "-d", "box:gpu0", "--results", "large", "--", "sh", "-c", `printf '%08192d `+name+`\n' 0 > large`)
	poll.True(w.t, "the failed upload of "+t.Served, func() bool { return isServed(w.job(t.Served)) })
	w.Teams = append(w.Teams, t)
}

func isServed(j wire.Job) bool {
	return j.Work != nil && j.Work.Served && j.Work.Unsaved == "too_large"
}

// showJournal records the oldest entries.
func (w *writer) showJournal() {
	if w.supports(command.LevelGroups) {
		w.asked = "c1"
		w.Journal = w.get(journalPath)
	}
}

// expectJournal requires that the first controller still prints the entries of its journal.
func (o *opened) expectJournal() {
	if o.oldLevel() < command.LevelGroups {
		return
	}
	isSubmit := func(e wire.RaftEntry) bool { return e.Kind == "job.enqueue" }
	if old := decode[wire.RaftLog](o.t, o.old.Journal); old.First != 1 || !slices.ContainsFunc(old.Entries, isSubmit) {
		o.t.Fatalf("the journal of the archive lacks the first jobs: %+v", old)
	}
	current, err := o.request("c1", http.MethodGet, journalPath, "", "")
	must(o.t, err)
	compare(o.t, "the journal", o.old.Journal, current, "commit_index", "last_index")
}

// expectTeams requires that the controllers show each situation, and enforce the hard limits. So it
// also fails for an archive that lacks one.
func (o *opened) expectTeams() {
	if level := o.oldLevel(); level >= command.LevelGroups && len(o.old.Teams) != 2 {
		o.t.Fatalf("the archive of feature level %d has %d teams, want 2", level, len(o.old.Teams))
	}
	for _, t := range o.old.Teams {
		o.expectJob(t.Served, "succeeded", "with served results", isServed)
		o.expectRefusal(t.Limited, "above_max", "--count", "2", "--select", "vram>=80G")
	}
}

// useTeams adds the host of each group. Only the member can use it, and her job fetches the served
// results from the old host.
func (o *opened) useTeams() {
	for _, t := range o.old.Teams {
		device := t.host() + ":gpu0"
		o.addHost(t.host(), "[{name: gpu0, kind: simulated}]")
		o.expectRefusal(o.token, "host_of_group", "--preemptible", "-d", device)
		got := o.ann("run", "-d", device, "--from", t.Served, "--", "sh", "-c", `read line < large; echo "$line"`)
		if want := fmt.Sprintf("%08192d %s\n", 0, t.Name); got != want {
			o.t.Errorf("the served result of %s has %d bytes, and is not what the job wrote", t.Served, len(got))
		}
	}
}

var (
	queuePosition = regexp.MustCompile(`"queue_position":\d+,`)
	inService     = regexp.MustCompile(`"availability":"(free|busy|drained)"`)
)

// withoutHosts returns an old response as a new cluster gives it after a restore. There, a queued job
// with served results has no host to fetch them from, and so no position in the queue. Devices that
// were in service have no contact.
func (o *opened) withoutHosts(path, old string) string {
	if len(o.old.Teams) == 0 {
		return old
	}
	if strings.HasPrefix(path, "/v1/queue") || slices.ContainsFunc(o.old.Pipelines, func(p pipeline) bool { return path == "/v1/jobs/"+p.Bound }) {
		old = queuePosition.ReplaceAllString(old, "")
	}
	old = inService.ReplaceAllString(old, `"availability":"no_contact"`)
	return strings.ReplaceAll(old, `,"fetch_from":"`+agentDir+`"`, "")
}

// expectWaitsForFiles requires that these jobs wait for their host after a restore.
func (o *opened) expectWaitsForFiles() {
	if len(o.old.Teams) == 0 {
		return
	}
	for _, p := range o.old.Pipelines {
		o.expectJob(p.Bound, "queued", "waiting for its files", func(j wire.Job) bool { return slices.Contains(j.Gates, "results") })
	}
}

// expectRefusal requires that a submit with a token and some options fails with a code.
func (o *opened) expectRefusal(token, code string, options ...string) {
	o.t.Helper()
	env := []string{"RC_CONTROLLER=http://" + o.plain[o.asked], "RC_TOKEN=" + token}
	args := slices.Concat([]string{"run", "--detach", "-o", "json"}, options, []string{"--", "sh"})
	out, err := o.command(o.t.Context(), env, o.bin.RC, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), `"`+code+`"`) {
		o.t.Errorf("rc %s: %v, want the code %s:\n%s", strings.Join(args, " "), err, code, out)
	}
}
