package logtext

import (
	"reflect"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

const secret = "s3cret"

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

func TestTheLogStoresNoSetup(t *testing.T) {
	spec := model.JobSpec{Name: "train", Setup: secret, Rebuild: true}
	wantSame(t, summary(command.Command{Body: &command.JobEnqueue{Jobs: []model.JobSpec{spec}}}), "jobs=[{name=train rebuild}]")
	wantSame(t, summary(command.Command{Body: &command.ServiceSet{Spec: spec}}), "spec={name=train rebuild}")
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
