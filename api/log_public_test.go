package api

import (
	"reflect"
	"strings"
	"testing"

	"rcd/api/internal/journal"
	"rcd/fsm/command"
	"rcd/model"
)

func TestAFieldThatIsNotListedShowsNoValueInTheLog(t *testing.T) {
	type unlisted struct {
		Text   string
		List   []string
		Number int
		Inner  *model.KV
	}
	value := unlisted{secret, []string{secret}, 7, &model.KV{Key: secret}}
	if got, want := shownFields(reflect.ValueOf(value)), "list=(1 values) inner"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheLogShowsNoPathOfAResult(t *testing.T) {
	spec := model.JobSpec{Name: "train", Results: []string{secret}, FromPaths: []model.SourcePath{{Job: 1, Path: secret}}}
	got := summary(command.Command{Body: &command.JobEnqueue{Jobs: []model.JobSpec{spec}}})
	if want := "jobs=[{name=train results=(1 values) from_paths=(1 values)}]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPathsInTheJournalOfAnOlderVersionAreHidden(t *testing.T) {
	for stored, want := range map[string]string{
		"jobs=[{from_paths=[{job=j-1 path=a} {job=j-1 path=b}] secrets=KEY}]": "jobs=[{from_paths secrets=KEY}]",
		"jobs=[{from_paths=[{job=j-1 path=out/priv...":                        "jobs=[{from_paths",
	} {
		lines, _ := LogFilter{}.lines(&journal.Entry{Lines: []journal.Line{{Kind: "job.enqueue", Summary: stored}}})
		if len(lines) != 1 || lines[0].Summary != want {
			t.Errorf("%q is shown as %+v, want %q", stored, lines, want)
		}
	}
}

func TestEachPublicFieldExists(t *testing.T) {
	for of, names := range publicFields {
		for name := range strings.FieldsSeq(names) {
			if _, ok := of.FieldByName(name); !ok {
				t.Errorf("%s has no field %s", of, name)
			}
		}
	}
}
