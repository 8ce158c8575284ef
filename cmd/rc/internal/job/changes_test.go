package job

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/suggest"
)

// newChangesProject returns a project whose user has an empty cache.
func newChangesProject(t *testing.T) string {
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	return t.TempDir()
}

// submitChanges does with changes what a submission does, and returns its refusal.
func submitChanges(project string, ignore bool, keys ...string) error {
	r := &Tracker{Files: project, IgnoreChanges: ignore}
	for _, key := range keys {
		r.addChanges([]change{{key: key, text: key + " differs"}})
	}
	if err := r.checkChanges(nil); err != nil {
		return err
	}
	r.rememberChanges()
	return nil
}

func TestOneRefusalHasAllChangesAndTheHarmlessChoicesFirst(t *testing.T) {
	for tool, wayPast := range map[bool]string{false: "--ignore-changes", true: `"ignore_changes":true`} {
		r := &Tracker{Files: newChangesProject(t), Tool: tool}
		r.addChanges([]change{{key: "a", text: "out differs", choices: []suggest.Step{
			suggest.RC("Keep both", "fetch", "j-1"), suggest.RC("Discard", "volume", "clear", "out"),
		}}})
		err := r.checkChanges([]change{{key: "b", text: "data differs", choices: []suggest.Step{suggest.RC("Update", "volume", "sync", "data")}}})
		if err == nil {
			t.Fatal("got no refusal")
		}
		got := failure.Of(err)
		if got.Code != "files_differ" || failure.CodeOf(err) != 2 || !strings.HasPrefix(got.Message.Text, "out differs; data differs") {
			t.Errorf("got %q with exit code %d: %s", got.Code, failure.CodeOf(err), got.Message)
		}
		var commands []string
		steps := failure.ForPrograms(got.NextSteps())
		for _, step := range steps {
			commands = append(commands, step.Command)
		}
		want := []string{"rc fetch j-1 && rc volume sync data", "rc volume clear out", ""}
		if !slices.Equal(commands, want) || !strings.HasSuffix(steps[2].Label, wayPast) {
			t.Errorf("got the steps %v, want %q and %s", steps, want, wayPast)
		}
	}
}

func TestAnIgnoredChangeIsRememberedOnlyForItsProject(t *testing.T) {
	project := newChangesProject(t)
	for range 2 {
		if submitChanges(project, false, "first") == nil {
			t.Error("a change was accepted without the flag")
		}
	}
	var submissions sync.WaitGroup
	for _, key := range []string{"first", "first", "second", "third"} {
		submissions.Go(func() {
			if err := submitChanges(project, true, key); err != nil {
				t.Error(err)
			}
		})
	}
	submissions.Wait()
	if err := submitChanges(project, false, "first", "second", "third"); err != nil {
		t.Errorf("an ignored change was refused again: %v", err)
	}
	if err := submitChanges(project, false, "first", "next"); err == nil || !strings.HasPrefix(err.Error(), "next differs.") {
		t.Errorf("got %v, want a refusal of only the new change", err)
	}
	if submitChanges(t.TempDir(), false, "first") == nil {
		t.Error("another project has ignored the change")
	}
}

func TestOnlyChangesThatNoLongerOccurAreForgotten(t *testing.T) {
	project := newChangesProject(t)
	if err := submitChanges(project, true, "gone", "present"); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"gone", "present"} {
		mark := (&Tracker{Files: project}).ignoredPath(change{key: key})
		if err := os.Chtimes(mark, time.Time{}, time.Now().Add(-2*ignoredRetention)); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if err := submitChanges(project, false, "present"); err != nil {
			t.Errorf("a change that still occurs was forgotten: %v", err)
		}
	}
	if submitChanges(project, false, "gone") == nil {
		t.Error("an expired change is still ignored")
	}
}

func TestAnIgnoredPartOfAChangeStaysIgnored(t *testing.T) {
	project := newChangesProject(t)
	for _, step := range []struct {
		parts [][]string
		isNew bool
	}{
		{[][]string{{"edit", "contents"}, {"scratch"}}, true},
		{[][]string{{"touched", "contents"}}, false},
		{[][]string{{"edit"}, {"next"}}, true},
		{[][]string{{"scratch"}, {"next"}}, false},
	} {
		r := &Tracker{Files: project}
		if err := r.checkChanges([]change{{key: "data", parts: step.parts}}); (err != nil) != step.isNew {
			t.Errorf("%v: got %v, want a refusal: %v", step.parts, err, step.isNew)
		}
		r.rememberChanges()
	}
}
