package api

import (
	"reflect"
	"strings"
	"testing"

	"rcd/controller/api/journal"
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

func TestTheLogStoresNoSetup(t *testing.T) {
	spec := model.JobSpec{Name: "train", Setup: secret, Rebuild: true}
	wantSame(t, summary(command.Command{Body: &command.JobEnqueue{Jobs: []model.JobSpec{spec}}}), "jobs=[{name=train rebuild}]")
	wantSame(t, summary(command.Command{Body: &command.ServiceSet{Spec: spec}}), "spec={name=train rebuild}")
}

func TestSetupInTheJournalOfAnOlderVersionIsHidden(t *testing.T) {
	for stored, want := range map[string]string{
		`jobs=[{name=a setup="pip install x" rebuild}] request=1`:     `jobs=[{name=a rebuild}] request=1`,
		`jobs=[{name=a setup=./in${X}stall}] request=1`:               `jobs=[{name=a}] request=1`,
		`spec={name=a setup="echo \"x y\" }] z\\"} share="bob"`:       `spec={name=a} share="bob"`,
		`jobs=[{name=a setup="x y"} {name=b setup=z}]`:                `jobs=[{name=a} {name=b}]`,
		`jobs=[{name=a setup="echo from_paths=[{ x }] y"}]`:           `jobs=[{name=a}]`,
		`jobs=[{name=a setup="pip install -i https://ann:pa…`:         `jobs=[{name=a`,
		`jobs=[{name=a setup="echo x \…`:                              `jobs=[{name=a`,
		`jobs=[{name=a setup=./inst… request=1`:                       `jobs=[{name=a request=1`,
		`jobs=[{command="train setup=fast"}]`:                         `jobs=[{command="train setup=fast"}]`,
		`jobs=[{command="train setup=" setup="x y"}]`:                 `jobs=[{command="train setup="}]`,
		`jobs=[{command="train" client_key=a"b setup="x y" rebuild}]`: `jobs=[{command="train" client_key=a"b rebuild}]`,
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
