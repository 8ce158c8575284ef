package job

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/model"
)

func TestTheFirstChoiceForADataVolumeDiscardsNothing(t *testing.T) {
	project := newChangesProject(t)
	t.Chdir(project)
	v := model.Volume{Path: "data", Dir: "vol", Hosts: []string{"box"}}
	a := (&Tracker{}).adviceFor(v, volumestate.Slot{Checkout: project, Path: "data"}, true)
	const upload, stop = "rc volume sync data --no-delete", "rc volume sync data --ignore-changes"
	many := append(slices.Repeat([]string{"a/b/x"}, 8), "a/bc/y")
	for _, c := range []struct {
		found localchanges.Summary
		want  string
	}{
		{localchanges.Summary{}, upload},
		{localchanges.Summary{Deleted: 1, Uploaded: 9}, upload},
		{localchanges.Summary{NoRecord: true}, stop},
		{localchanges.Summary{Edited: []string{"x"}, Deleted: 8, Uploaded: 9}, stop},
		{localchanges.Summary{Edited: []string{"x"}}, `rc cp --no-clobber box:vol/x \S+/data/ && ` + upload},
		{localchanges.Summary{Edited: many, Deleted: 1, Uploaded: 20}, `rc cp --no-clobber box:vol/a \S+/data/ && ` + upload},
	} {
		steps := failure.ForPrograms(a.describeData(c.found).choices)
		if !regexp.MustCompile(`^(\(cd \S+ && )?` + c.want + `\)?$`).MatchString(steps[0].Command) {
			t.Errorf("%+v: got %+v, want %q first", c.found, steps, c.want)
		}
		for _, step := range steps[1:] {
			explained := strings.Contains(step.Label, "discard") || strings.HasPrefix(step.Label, "Back up")
			if step.Command == "" || !explained {
				t.Errorf("%+v: %+v has no command, or does not say what it discards", c.found, step)
			}
		}
	}
}

func TestAFailedCheckIsIgnoredOnlyForItsCause(t *testing.T) {
	project := newChangesProject(t)
	r := &Tracker{Files: project}
	r.addChanges(failedChecks("data", os.ErrPermission))
	r.rememberChanges()
	if !r.wasIgnored(failedChecks("data", os.ErrPermission)[0]) || r.wasIgnored(failedChecks("data", os.ErrInvalid)[0]) {
		t.Error("want only the same failure to be ignored")
	}
}
