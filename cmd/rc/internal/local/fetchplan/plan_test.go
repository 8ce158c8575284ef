package fetchplan

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/mirror"
)

// scenario builds the input for the final fetch of job j-2. Each statement is a verb, a path and attributes:
//
//	result PATH    the job wrote the contents "new"
//	deleted PATH   the job deleted it
//	local PATH     it exists with the contents "old"
//	output PATH    the same, as an untracked output of j-1
func scenario(t *testing.T, script string) Input {
	in := Input{
		Job:   Job{Job: jobOf("j-2"), Ended: true, Final: true, ListsAll: true},
		Local: map[string]Entry{}, Untracked: map[string]bool{}, Sent: map[string]bool{}, Started: map[string]bool{},
		Fetched: map[string]Download{}, Outputs: map[string]mirror.Output{}, Unfetched: map[string]mirror.Job{},
		Predecessors: map[mirror.Job][]mirror.Job{}, Recipients: map[string][]mirror.Job{},
	}
	flags := map[string]*bool{
		"mirror": &in.Job.Mirror, "force": &in.Job.Force, "lost": &in.Job.Lost, "ended": &in.Job.Ended, "final": &in.Job.Final,
		"lists-all": &in.Job.ListsAll, "incomplete": &in.Job.Incomplete, "interrupted": &in.Job.Interrupted,
		"rank-gone": &in.Job.RankGone,
	}
	for statement := range strings.SplitSeq(script, ";") {
		words := strings.Fields(statement)
		switch verb, name, attributes := words[0], words[1], words[2:]; verb {
		case "with", "not":
			*flags[name] = verb == "with"
		case "result":
			in.Results = append(in.Results, resultWith(name, attributes))
		case "local", "output":
			addLocal(in, name, append(attributes, verb))
		case "deleted":
			in.Deleted = append(in.Deleted, name)
		case "scope":
			in.Job.Scope = []string{name}
		case "from":
			in.Job.Sources = []string{name}
		case "unfetched":
			in.Unfetched[name] = jobOf("j-1")
		case "started":
			in.Started[name] = true
		case "received":
			in.Recipients[name] = []mirror.Job{jobOf(attributes[0])}
		case "continued":
			in.Predecessors[jobOf(name)] = []mirror.Job{jobOf(attributes[0])}
		default:
			t.Fatalf("unknown statement %q", statement)
		}
	}
	return in
}

func jobOf(id string) mirror.Job { return mirror.Job{ID: id, SubmittedMS: 1} }

var (
	kinds  = map[string]Kind{"link": Link, "dir": Dir, "unreadable": Other, "absent": Absent}
	states = map[string]State{"missing": Missing, "postponed": Postponed, "aside": Aside, "present": Present, "unrequested": Unrequested}
)

func resultWith(name string, attributes []string) Result {
	r := Result{JobID: "j-2", Name: name, Kind: File, State: Staged, Contents: "new", SafeIgnore: slices.Contains(attributes, "safe")}
	for _, word := range attributes {
		if kind, ok := kinds[word]; ok {
			r.Kind = kind
		} else if state, ok := states[word]; ok {
			r.State = state
		} else if at, ok := strings.CutPrefix(word, "at="); ok {
			r.At = at
		}
	}
	return r
}

func addLocal(in Input, name string, attributes []string) {
	has := func(word string) bool { return slices.Contains(attributes, word) }
	entry := Entry{Kind: File, Contents: "old", Size: 3, Login: has("login"), Secret: has("secret"), SuppliesRules: has("rules")}
	output := mirror.Output{By: jobOf("j-1"), Contents: "old", Code: has("code")}
	for _, word := range attributes {
		if kind, ok := kinds[word]; ok {
			entry.Kind = kind
		} else if id, ok := strings.CutPrefix(word, "by="); ok {
			output.By.ID = id
		} else if id, ok := strings.CutPrefix(word, "heir="); ok {
			output.Heirs = []mirror.Job{jobOf(id)}
		}
	}
	switch {
	case entry.Kind != File && entry.Kind != Link:
		entry.Contents, output.Contents = "", ""
	case has("edited"):
		entry.Contents = "edited"
	case has("identical"):
		entry.Contents = "new"
	case has("empty"):
		entry.Size = 0
	}
	if has("renamed") {
		output.By.SubmittedMS = 0
	}
	if has("output") {
		in.Outputs[name] = output
	}
	in.Local[name], in.Sent[name], in.Untracked[name] = entry, has("sent"), !has("tracked")
	in.Fetched[name] = Download{Contents: "old", SameJob: has("own"), BeforeSubmit: has("earlier")}
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		in.Local[dir] = Entry{Kind: Dir}
	}
}

// example is a scenario, its steps, and the reason for the first one. Each step is written as
// "+written", ">saved alongside", "-deleted", "<displaced" or "=skipped".
type example struct {
	script, want string
	reason       Reason
}

func check(t *testing.T, prefix string, examples []example) {
	t.Helper()
	for _, e := range examples {
		in := scenario(t, prefix+e.script)
		plan, unknown := Make(in)
		for ; len(unknown) > 0; plan, unknown = Make(in) {
			for _, name := range unknown {
				if !fs.ValidPath(name) {
					t.Errorf("%s: the planner asks for the invalid path %q", e.script, name)
				}
				in.Local[name] = Entry{}
			}
		}
		var steps []string
		var reason Reason
		for i, s := range plan.Steps {
			steps = append(steps, map[Action]string{
				Write: "+" + s.To, SaveAlongside: ">" + s.To, Delete: "-" + s.Path, Displace: "<" + s.Path, Skip: "=" + s.Path,
			}[s.Action])
			if i == 0 {
				reason = s.Reason
			}
			if removes := s.Action == Delete || s.Action == Displace; removes && !in.MayRemove() {
				t.Errorf("%s: MayRemove is false, but the plan has %+v", e.script, s)
			}
		}
		if got := strings.Join(steps, " "); got != e.want || reason != e.reason {
			t.Errorf("%s%s:\n got %s (%s)\nwant %s (%s)", prefix, e.script, got, reason, e.want, e.reason)
		}
	}
}

func TestAnUnknownPathIsNeverAssumedToBeFree(t *testing.T) {
	plan, unknown := Make(scenario(t, "result out/a"))
	if got := fmt.Sprint(unknown); len(plan.Steps) > 0 || got != "[out out/a out/a-journal out/a-wal]" {
		t.Errorf("got %+v and %s, want no steps, and the file with its directory and journals", plan, got)
	}
}

func TestRulesWithAndWithoutMirror(t *testing.T) {
	for _, prefix := range []string{"not mirror;", "with mirror;", "with mirror; with force;"} {
		check(t, prefix, []example{
			{"result a", "+a", New},
			{"result d dir; result d/a; local d dir", "+d +d/a", New},
			{"result a present", "=a", UpToDate},
			{"result a unrequested; local a", "=a", NotRequested},
			{"result a; local a identical", "+a", Identical},
			{"result a; local a sent", "+a", Given},
			{"result a; local a own", "+a", OwnVersion},
			{"result a; local a sent secret", "+a", Given},
			{"result a link; local a sent", "+a", Given},
			{"result a link; local a sent secret", ">a.j-2", Protected},
			{"result a link; local a secret; local a.j-2 own secret", ">a.j-2", Protected},
			{"result a; local a sent rules", ">a.j-2", Protected},
			{"result a; local a absent login; local a.j-2 absent login", ">a.j-2", Protected},
			{"result .rcignore", ">.rcignore.j-2", Protected},
			{"result .rcignore/a", ">.rcignore.j-2/a", Obstructed},
			{"result .gitignore", ">.gitignore.j-2", Protected},
			{"result .gitignore safe", "+.gitignore", New},
			{"result db-wal", "+db-wal", New},
			{"result db-wal; local db sent", "+db-wal", New},
			{"result db; result db-wal; local db own; local db-wal sent", "+db +db-wal", OwnVersion},
			{"result db; local db-wal empty", "+db", New},
			{"result db; local db-wal dir", "+db", New},
			{"result d/-wal; local d/", "+d/-wal", New},
		})
	}
}

func TestAPlainFetchSavesConflictingFilesAlongside(t *testing.T) {
	check(t, "", []example{
		{"result a; result b; local a", ">a.j-2 +b", NotSent},
		{"result a; local a own edited", ">a.j-2", NotSent},
		{"result a; local a earlier", "+a", Superseded},
		{"result a; local a earlier edited", ">a.j-2", NotSent},
		{"result a; local a; local a.j-2 sent", ">a.j-2.2", NotSent},
		{"result a; local a dir", ">a.j-2", Obstructed},
		{"result a; local a unreadable sent", ">a.j-2", Obstructed},
		{"result d/a; local d link sent", ">d.j-2/a", Obstructed},
		{"result a postponed; result b missing; result c", "=a =b +c", NotDownloaded},
		{"deleted a; output a sent", "", ""},
		{"result db; result db-wal; local db", ">db.j-2 >db.j-2-wal", NotSent},
		{"result db present at=db.j-2; result db-wal", "=db >db.j-2-wal", UpToDate},
		{"result db present at=elsewhere; result db-wal", "=db >db.j-2.100-wal", UpToDate},
		{"result db missing at=elsewhere; result db-wal", "=db +db-wal", NotDownloaded},
		{"result db-wal; local db", ">db.j-2-wal", SplitDatabase},
		{"result db-wal; local db sent; local db-wal; local db.j-2", ">db.j-2.2-wal", NotSent},
		{"result db; local db-wal sent", ">db.j-2", SplitDatabase},
		{"result db; result db-wal; local db-wal", ">db.j-2 >db.j-2-wal", SplitDatabase},
	})
}

func TestAMirroredFolderStaysTogether(t *testing.T) {
	const both = "result d/a; result d/b;"
	const continues = "result d/a; output d/a sent; from j-1; unfetched d/b"
	check(t, "with mirror;", []example{
		{both + "result e/c; local d/b", ">j-2/d/a >j-2/d/b +e/c", NotSent},
		{both + "output d/b earlier", ">j-2/d/a >j-2/d/b", OtherRun},
		{both + "output d/b edited by=j-2", ">j-2/d/a >j-2/d/b", Edited},
		{both + "local d link sent", ">j-2/d/a >j-2/d/b", Obstructed},
		{both + "local d/b; started d", "+d/a >d/b.j-2", New},
		{"result d dir; result d/a aside; local d/a", "=d =d/a", NotSent},
		{"result d/a aside", "+d/a", New},
		{"result a; result b link; local b link", "+a >b.j-2", New},
		{"result a; result .gitignore safe; local .gitignore", "+a >.gitignore.j-2", New},
		{"result a; output a by=j-2", "+a", Given},
		{"result a; output a; from j-1", "+a", Given},
		{"result a; output a heir=j-3; from j-3:a", "+a", Given},
		{"result a; output a; from j-1:b", ">j-2/a", OtherRun},
		{"result a; output a renamed; from j-1", ">j-2/a", OtherRun},
		{"result a; output a; from j-3", ">j-2/a", OtherRun},
		{"result db-wal; local db", ">j-2/db-wal", NotSent},
		{"result db; local db-wal", ">j-2/db", NotSent},

		{"result a; result b postponed", ">j-2/a =b", AwaitsRest},
		{"result a; result b missing", ">j-2/a =b", AwaitsRest},
		{"result a; result b missing; not ended", "+a =b", New},
		{"result a; with incomplete", ">j-2/a", AwaitsRest},
		{"result a; with interrupted", "=a", AwaitsRest},

		{"result d/a; result d/b unrequested", ">j-2/d/a =d/b", PartOfFolder},
		{"result d/a; result d/b unrequested; output d/a by=j-2", "+d/a =d/b", Given},
		{"result d/a; result d/b unrequested at=d/b", "+d/a =d/b", New},
		{"result d/a; result d/b unrequested dir", "+d/a =d/b", New},
		{"result d/a; result d/.rcignore unrequested", "+d/a =d/.rcignore", New},
		{"result d/runs dir; result d/runs/a; result d/b unrequested", "+d/runs +d/runs/a =d/b", New},

		{continues, ">j-2/d/a", AwaitsSource},
		{continues + "; result d/e/b unrequested; unfetched d/e/b; result d/b", ">j-2/d/a =d/e/b >j-2/d/b", AwaitsSource},
		{continues + "; result d/b", "+d/a +d/b", Given},
		{continues + "; deleted d/b", "+d/a =d/b", Given},
		{continues + "; from j-3", "+d/a", Given},
		{"result d/a; output d/a sent; from j-1; unfetched e/b", "+d/a", Given},
		{"result d/a; result d/c present; local d/c; from j-1; unfetched d/b", "+d/a =d/c", New},
	})
}

func TestOnlyUneditedOutputsThatTheJobHadAreDeleted(t *testing.T) {
	const deleted = "deleted d/a; output d/a sent"
	check(t, "with mirror;", []example{
		{deleted, "-d/a", DeletedByJob},
		{deleted + " tracked", "=d/a", NotAnOutput},
		{deleted + " code", "=d/a", NotAnOutput},
		{deleted + " edited", "=d/a", Edited},
		{deleted + " unreadable", "=d/a", Edited},
		{deleted + "; with lost", "=d/a", LostAttempt},
		{deleted + "; scope e", "=d/a", NotRequested},
		{deleted + "; scope d", "-d/a", DeletedByJob},
		{deleted + "; not final", "", ""},
		{deleted + "; with incomplete", "", ""},
		{deleted + "; with interrupted", "", ""},
		{deleted + "; result d/a present", "=d/a", UpToDate},
		{deleted + "; result d/b; local d/b", ">j-2/d/b =d/a", NotSent},
		{"deleted d; output d dir; result d/b; local d/b", ">j-2/d/b =d", NotSent},
		{"deleted a; local a sent", "=a", NotAnOutput},
		{"deleted a; output a", "=a", OtherRun},
		{"deleted .rcignore; output .rcignore sent", "=.rcignore", Protected},
		{"deleted d; deleted d/.gitignore; deleted d/.a; output d dir; output d/.gitignore sent; output d/.a sent", "-d/.a -d/.gitignore -d", DeletedByJob},
		{"output a by=j-2; output b sent", "-a", DeletedByJob},
		{"output a by=j-2; not lists-all", "", ""},
		{"with lost; result db; deleted db-wal; output db-wal sent", "+db -db-wal", New},
	})
}

func TestForceDisplacesConflictsAndTheRestOfTheirRun(t *testing.T) {
	const conflict = "result d/a aside; output d/a;"
	check(t, "with mirror; with force;", []example{
		{"result d/a; local d/a; local d/mine; output d/b; received d/a j-1", "<d/a =d/b +d/a", NotSent},
		{"result d dir; result d/a; result d/b; local d link", "<d +d +d/a +d/b", Obstructed},
		{"result db; local db-wal", "<db-wal +db", NotSent},
		{"result d/latest link; output d/latest link; output d/b", "<d/latest =d/b +d/latest", Obstructed},
		{conflict + "output d/e dir; output d/e/b", "<d/a <d/e/b -d/e +d/a", OtherRun},
		{conflict + "output d/b by=j-0; continued j-1 j-0; continued j-0 j-1", "<d/a <d/b +d/a", OtherRun},
		{conflict + "output d/b by=j-3; output d/e dir by=j-3", "<d/a =d/b +d/a", OtherRun},
		{conflict + "output d/b by=j-3; received d/a j-3", "<d/a <d/b +d/a", OtherRun},
		{conflict + "output e/b", "<d/a +d/a", OtherRun},
		{conflict + "output d/b sent", "<d/a +d/a", OtherRun},
		{conflict + "output d/b tracked; output d/c edited; output d/.gitignore", "<d/a +d/a", OtherRun},
		{conflict + "output d/b; result d/b present", "<d/a +d/a =d/b", OtherRun},
		{conflict + "result d/b postponed", "=d/a =d/b", AwaitsRest},
	})
}

func TestARemainingRankNeverOverwritesTheFileOfADeletedOne(t *testing.T) {
	check(t, "with incomplete; with rank-gone;", []example{
		{"result a; local a own", ">a.j-2", DeletedRank},
		{"result a", "+a", New},
		{"with mirror; result a; local j-2/a own", ">j-2/a.j-2", AwaitsRest},
	})
}
