package command

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"rcd/internal/codec"
	"rcd/model"
)

// reports are the kinds that Lower must fit to any cluster: epoch.begin, and those that a host causes.
var reports = []Kind{KindEpochBegin, KindAgentRegister, KindJobStart, KindJobFinish, KindDeviceFault, KindRecover, KindLabelsReplace}

// kindLevels are the kinds that the base build does not have.
var kindLevels = map[Kind]uint32{KindJobRequeue: 3, KindJobChange: 3, KindResultsSave: 4, KindResultsReport: 4,
	KindServiceSet: 4, KindServiceStart: 4, KindServiceStop: 4, KindServiceRemove: 4, KindServiceWake: 4,
	KindResultsRelease: 5, KindResultsEvict: 5, KindServiceChange: 5, KindGroupSet: 5, KindGroupRemove: 5, KindResultsDelete: 6, KindClockSet: 6, KindTokenUse: 7, KindPersonSet: 7, KindSignIn: 7, KindIssuerRemove: 7, KindIssuerSet: 7, KindProblemSet: 7,
	KindLeaderTransfer: 9, KindVolumeDelete: 9, KindResultsFetched: 11, KindResultsRead: 11}

// decodedByAll is the last level of levelOf whose fields the base build decodes, so that they need no row.
const decodedByAll = 2

// filled returns a body in which all fields up to a level are set.
func filled(k Kind, level uint32) any {
	body := newBody(k)
	fill(reflect.ValueOf(body).Elem(), new(int), level)
	return body
}

// encodedFields returns the numbers of the fields in the encoding of a body.
func encodedFields(t *testing.T, body any) []string {
	t.Helper()
	var decoded any
	if err := codec.Unmarshal(codec.MustMarshal(body), &decoded); err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	paths(decoded, "", found)
	return slices.Sorted(maps.Keys(found))
}

// wantedLevel returns the highest of kindLevels and fieldLevels for what is set in a body.
func wantedLevel(k Kind, body any) uint32 {
	if level := max(kindLevels[k], highestSet(reflect.ValueOf(body))); level > decodedByAll {
		return level
	}
	return 1
}

func highestSet(v reflect.Value) (level uint32) {
	switch v.Kind() {
	case reflect.Pointer:
		return highestSet(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			level = max(level, highestSet(v.Index(i)))
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if !value.IsZero() {
				level = max(level, levelOf(v.Type(), f), highestSet(value))
			}
		}
	}
	return level
}

// A new field changes the golden file unless fieldLevels has it, and then needs a row with that level.
func TestEachFieldHasItsLevelAloneAndWithAllOthers(t *testing.T) {
	for _, k := range kinds() {
		for _, f := range fieldsOf(reflect.TypeOf(newBody(k)), field{path: k.String()}) {
			body := newBody(k)
			f.set(body)
			if b, ok := body.(*JobEnqueue); ok && len(b.Jobs) > 0 {
				b.Jobs[0].Command = []string{"true"} // an image without a command is an option of its own
			}
			if got, want := Level(body), wantedLevel(k, body); got != want {
				t.Errorf("the field %s of %T needs level %d, want %d; see additions", f.path, body, got, want)
			}
		}
		for level := range uint32(lastLevel + 1) {
			body := filled(k, level)
			if got, want := Level(body), wantedLevel(k, body); got != want {
				t.Errorf("%T with all fields up to level %d needs level %d, want %d", body, level, got, want)
			}
		}
	}
}

func TestAnOptionOfAnyJobOfABatchCounts(t *testing.T) {
	if got := Level(&JobEnqueue{Jobs: []model.JobSpec{{}, {Name: "train"}, {}}}); got != levelNames {
		t.Errorf("the batch needs level %d, want %d", got, levelNames)
	}
}

// isPrepared reports whether a row is in a report that has only a model.Prepared with these missing paths.
func isPrepared(row addition, missing *model.MissingPaths) bool {
	start, finish := new(JobStart), new(JobFinish)
	start.Prepared = &model.Prepared{Missing: missing}
	finish.Prepared = start.Prepared
	return row.isIn(start) || row.isIn(finish)
}

// Each row in turn stands for an addition of the next level, in a body that also has all the others.
func TestTheHighestRowCountsWhereverItStands(t *testing.T) {
	conditions := new(JobFinish)
	conditions.Used = &model.Resources{GPUs: new([]model.GPUConditions)}
	for i := range additions {
		rows := slices.Clone(additions)
		rows[i].level = lastLevel + 1
		at := slices.IndexFunc(kinds(), func(k Kind) bool { return rows[i].isIn(filled(k, lastLevel)) })
		if at < 0 {
			t.Errorf("row %d matches no body", i)
			continue
		}
		k := kinds()[at]
		body := filled(k, lastLevel)
		if got := rows.highest(body); got != lastLevel+1 {
			t.Errorf("row %d: %T needs level %d, want %d", i, body, got, lastLevel+1)
		}
		rows.removeAbove(body, lastLevel)
		for j, row := range rows {
			removed := j == i && (slices.Contains(reports, k) || (k == KindProblemSet && row.remove != nil))
			if b, ok := body.(*JobFinish); ok && b.Used == nil && row.isIn(conditions) {
				removed = true // with the field that contains it
			}
			if b, ok := body.(*AgentRegister); ok && b.Faults == nil && row.isIn(&AgentRegister{Faults: []model.Fault{{Cause: "x"}}}) {
				removed = true // likewise
			}
			if isPrepared(rows[i], nil) && isPrepared(row, &model.MissingPaths{}) {
				removed = true // likewise
			}
			if want := row.isIn(filled(k, lastLevel)) && !removed; row.isIn(body) != want {
				t.Errorf("row %d is above the level of the cluster: %T has row %d: %t, want %t", i, body, j, !want, want)
			}
		}
	}
}

// A rejected result would keep its device busy until all controllers are upgraded.
func TestEachReportOfAHostFitsAnOlderCluster(t *testing.T) {
	for _, k := range reports {
		for level := uint32(1); level <= lastLevel; level++ {
			body := filled(k, lastLevel)
			Lower(body, level)
			if Level(body) > level {
				t.Errorf("%T needs level %d in a cluster with level %d", body, Level(body), level)
			}
			got, want := encodedFields(t, body), encodedFields(t, filled(k, max(level, decodedByAll)))
			if !slices.Equal(got, want) {
				t.Errorf("%T has the fields %v at level %d, want %v", body, got, level, want)
			}
		}
	}
}

func TestAnOlderClusterGetsAFaultWithoutItsCheck(t *testing.T) {
	faults := []model.Fault{{Detail: "in use", Check: model.CheckLeftovers}}
	body := &JobFinish{Outcome: model.Outcome{Faults: faults}}
	Lower(body, 2)
	if want := (model.Fault{Detail: "in use"}); len(body.Faults) != 1 || body.Faults[0] != want || faults[0].Check != model.CheckLeftovers {
		t.Errorf("the body has %v, and the outcome of the caller %v", body.Faults, faults)
	}
}

func TestAnOlderClusterGetsAProblemWithoutItsTitleAndHosts(t *testing.T) {
	old := model.Problem{Code: "host_disk_low", Subject: "box /data", Message: "box's disk is full"}
	full := old
	full.Title, full.Hosts = "box's disk is full", model.ListHosts("box")
	for level, want := range map[uint32]model.Problem{LevelProblems: old, LevelProblemTitles - 1: old, LevelProblemTitles: full} {
		body := &ProblemSet{Problem: full}
		Lower(body, level)
		if body.Problem != want || Level(body) > level {
			t.Errorf("level %d: got %+v, which needs level %d; want %+v", level, body.Problem, Level(body), want)
		}
	}
}
