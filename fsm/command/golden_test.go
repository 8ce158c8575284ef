package command

import (
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"rcd/internal/codec"
	"rcd/model"
)

var update = flag.Bool("update", false, "update the golden file")

// fill sets every field of a body to a distinct value, so that the golden file shows each field and
// a new field fails the test. It leaves out the fields of higher feature levels, which are
// omitted while empty.
func fill(v reflect.Value, n *int, level uint32) {
	*n++
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), n, level)
	case reflect.Struct:
		for i := range v.NumField() {
			if levelOf(v.Type(), v.Type().Field(i)) <= level {
				fill(v.Field(i), n, level)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte{byte(*n), 0xff})
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), n, level)
		fill(v.Index(1), n, level)
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for _, key := range []string{"B", "A"} {
			v.SetMapIndex(reflect.ValueOf(key), reflect.ValueOf(fmt.Sprint("v", *n)))
		}
	case reflect.String:
		v.SetString(fmt.Sprint("s", *n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int8, reflect.Int32, reflect.Int64:
		v.SetInt(int64(-*n % 100))
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(*n % 200))
	default:
		panic(v.Kind().String())
	}
}

func isLater(f reflect.StructField) bool { return strings.HasSuffix(f.Tag.Get("cbor"), ",omitempty") }

// lastLevel is the highest feature level of a field.
const lastLevel = LevelPrivateGroup

var fieldLevels = map[string]uint32{
	"JobEnqueue.FromJob": 3, "JobRequeue.FromJob": 3, "JobStart.TokenHash": 3,
	"JobSpec.Requeue": 3, "JobSpec.Preemptible": 3, "JobSpec.KeepS": 3, "JobEnqueue.Repeats": 3, "Outcome.Warned": 3,
	"JobSpec.Entrypoint": 3, "JobSpec.NoEntrypoint": 3, "JobSpec.Pull": 3, "JobStart.UsedImage": 3, "Outcome.UsedImage": 3, "UsedImage.Dir": 3,
	"JobSpec.After": 3, "Dependency.Job": 3, "Dependency.Array": 3, "Dependency.Any": 3,
	"JobEnqueue.Each": 3, "JobEnqueue.Only": 3, "JobEnqueue.AtOnce": 3, "JobEnqueue.MaxFails": 3, "JobKill.Array": 3,
	"JobSpec.Name":        3,
	"AgentRegister.Slots": 3, "AgentRegister.OnlySlots": 3, "JobSpec.NoGPU": 3, "JobSpec.MemoryBytes": 3, "JobSpec.CPUs": 3,
	"AgentRegister.Faults": 3, "AgentRegister.Replaced": 3, "Outcome.Used": 3, "Fault.Check": 3, "DeviceFault.Check": 3, "Recover.Passed": 3,
	"HostDrain.Shutdown": 3, "HostDrain.Rack": 3, "JobSpec.Bundle": 3, "JobStart.Directory": 3, "Outcome.Directory": 3,
	"JobSpec.Results": 4, "JobSpec.NoResults": 4, "JobSpec.From": 4, "JobSpec.Resume": 4, "JobEnqueue.Evicted": 4, "JobChange.NoResults": 4,
	"JobStart.Prepared": 4, "Outcome.Prepared": 4, "ResultsReport.Request": 4, "ResultsReport.Bundle": 4, "ResultsReport.Unsaved": 4,
	"JobChange.SetAtOnce": 4, "JobChange.AtOnce": 4,
	"Fault.Cause": 7, "DeviceFault.Cause": 7, "JobKill.Interrupt": 7,
	"JobSpec.Mirror": 7, "Mirror.Path": 7, "Mirror.Zone": 7, "Mirror.OffsetS": 7, "Mirror.Sources": 7, "Mirror.Outputs": 7, "Mirror.Project": 7,
	"JobSpec.Screen": 7, "JobChange.Typed": 7, "MemberRemove.Removed": 7, "ResultsDelete.Purge": 7,
	"JobSpec.Volumes": 8, "JobSpec.VolumeSubdir": 8, "Mirror.Home": 8,
	"Issuer.ClientSecret": 8,
	"TokenRevoke.SignOut": 8,
	"SignIn.Refresh":      8,
	"Problem.Title":       10, "Problem.Hosts": 10,
	"TokenCreate.ValidMS": 7, "GroupSet.Add": 7, "GroupSet.Remove": 7, "GroupSet.SetClaim": 7, "GroupSet.Issuer": 7, "GroupSet.Claim": 7,
	"Resources.GPUs":   4,
	"JobEnqueue.Again": 4, "Repeat.Number": 4, "Repeat.Array": 4, "Repeat.Failed": 4,
	"JobEnqueue.Resumes": 4, "Outcome.Refusal": 4, "Outcome.CwdMissing": 4,
	"JobSpec.Secrets": 4, "Axis.Table": 4, "Axis.OmitEmpty": 4,
	"JobSpec.Serves": 4, "Outcome.WasReady": 4, "Sweep.Services": 4, "ServiceSet.Share": 4, "ServiceSet.Evicted": 4,
	"QuotaSet.KeepDevices": 5, "QuotaSet.SetMax": 5, "QuotaSet.Max": 5, "QuotaSet.MaxOff": 5,
	"EpochBegin.Failover": 5, "EpochBegin.LedUntilMS": 6,
	"Outcome.UnreadyMS":   5,
	"JobSpec.ResumeSaved": 5, "JobSpec.FromPaths": 5, "SourcePath.Array": 5, "Outcome.FetchFault": 5, "Outcome.Shutdown": 5, "FetchFault.Part": 5,
	"JobKill.Reason": 5, "ServiceStop.Reason": 5,
	"JobChange.StopWaiting": 5, "ResultsReport.Part": 5, "ResultsReport.Sizes": 5,
	"ResultSizes.Files": 5, "ResultSizes.Bytes": 5, "ResultSizes.RestFiles": 5, "ResultSizes.RestBytes": 5,
	"JobSpec.Merge": 6, "JobSpec.Setup": 6, "JobSpec.Rebuild": 6, "Outcome.SetupFailed": 6,
	"Prepared.Missing": 6, "MissingPaths.First": 6, "MissingPaths.More": 6, "MissingPath.Index": 6, "MissingPath.Nearest": 6,
	"Outcome.DiskFull": 10,
	"JobSpec.Umask":    11,

	"JobSpec.PrivateGroup": 12, "Outcome.OutsideModel": 12,

	"JobSpec.VRAMBytes": 11, "AgentRegister.Parts": 11, "AgentRegister.OnlyParts": 11, "DeviceSpec.FormerParts": 11,

	"TokenCreate.SameUser": 11, "PersonSet.SameUser": 11,
	"ResultsFetched.Bundle": 11,
}

// levelOf returns the feature level with whose fields the golden file shows a field of a struct.
func levelOf(in reflect.Type, f reflect.StructField) uint32 {
	if level, ok := fieldLevels[in.Name()+"."+f.Name]; ok {
		return level
	}
	if isLater(f) {
		return 2
	}
	return 1
}

// hasLevel reports whether a body has fields of a feature level.
func hasLevel(t reflect.Type, level uint32) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return hasLevel(t.Elem(), level)
	case reflect.Struct:
		for f := range t.Fields() {
			if levelOf(t, f) == level || hasLevel(f.Type, level) {
				return true
			}
		}
	}
	return false
}

// kinds lists every kind that has a body.
func kinds() []Kind {
	var all []Kind
	for k := range Kind(1000) {
		if newBody(k) != nil {
			all = append(all, k)
		}
	}
	return all
}

func golden(t *testing.T) string {
	t.Helper()
	var out strings.Builder
	row := func(name string, data []byte) { fmt.Fprintf(&out, "%s %s\n", name, hex.EncodeToString(data)) }
	request := Request{Scope: "ann", ID: "k-1", Digest: []byte{1, 2}, Strict: true}
	var all [][]byte
	for _, k := range kinds() {
		body := newBody(k)
		empty, err := Encode(Request{}, body)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		fill(reflect.ValueOf(body).Elem(), &n, 1)
		full, err := Encode(request, body)
		if err != nil {
			t.Fatal(err)
		}
		row(k.String()+" empty", empty)
		row(k.String()+" full", full)
		if kindLevels[k] <= LevelRequeue { // so that later kinds do not change the line of the entry
			all = append(all, empty, full)
		}
	}
	caused, err := Command{Request: request, Caller: Caller{"ann", model.RoleClient, "10.0.0.7"}, Body: &DeviceClear{Device: "box:gpu0"}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	row("caller", caused)
	entry, err := EncodeEntry(7, 1_790_000_000_000_000_001, all)
	if err != nil {
		t.Fatal(err)
	}
	row("entry", entry)
	for level := uint32(2); level <= lastLevel; level++ {
		for _, k := range kinds() {
			body := newBody(k)
			if !hasLevel(reflect.TypeOf(body), level) {
				continue
			}
			n := 0
			fill(reflect.ValueOf(body).Elem(), &n, level)
			full, err := Encode(request, body)
			if err != nil {
				t.Fatal(err)
			}
			row(fmt.Sprint(k, " full at level ", level), full)
		}
	}
	return out.String()
}

// TestEncodingsAreFrozen: this build must read the logs of earlier builds, and nodes with those
// builds must read what it writes.
func TestEncodingsAreFrozen(t *testing.T) {
	path := filepath.Join("testdata", "commands.txt")
	got := golden(t)
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got, "\n"), strings.Split(string(want), "\n")
	for i := range max(len(gotLines), len(wantLines)) {
		if i >= len(gotLines) || i >= len(wantLines) || gotLines[i] != wantLines[i] {
			t.Fatalf("line %d of %s differs; an encoding is append-only", i+1, path)
		}
	}
}

func TestCommandsSurviveEncoding(t *testing.T) {
	request := Request{Scope: "ann", ID: "k-1", Digest: []byte{1, 2}, Strict: true}
	caller := Caller{"ann", model.RoleClient, "10.0.0.7"}
	for _, k := range kinds() {
		body := newBody(k)
		n := 0
		fill(reflect.ValueOf(body).Elem(), &n, lastLevel)
		data, err := Command{Request: request, Caller: caller, Body: body}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		c, err := Decode(data)
		if err != nil {
			t.Fatalf("%s: %v", k, err)
		}
		if c.Kind != k || !reflect.DeepEqual(c.Request, request) || c.Caller != caller || !reflect.DeepEqual(c.Body, body) {
			t.Errorf("%s was decoded as %+v", k, c)
		}
		if strings.HasPrefix(k.String(), "kind-") {
			t.Errorf("kind %d has no name", k)
		}
	}
}

func TestDecodeErrors(t *testing.T) {
	good, err := Encode(Request{}, &JobKill{Job: 1})
	if err != nil {
		t.Fatal(err)
	}
	seal := func(kind uint16, version uint8, flags uint8, body []byte) []byte {
		return codec.Seal(codec.Header{Kind: kind, Version: version, Flags: flags}, body)
	}
	for _, c := range []struct {
		name string
		data []byte
		want error
	}{
		{"nothing", nil, ErrUndecodable},
		{"cut", good[:len(good)-1], ErrUndecodable},
		{"not a frame", seal(uint16(KindJobKill), 1, codec.FlagMandatory, []byte{0x01}), ErrUndecodable},
		{"unknown field", seal(uint16(KindJobKill), 1, codec.FlagMandatory, []byte{0xa1, 0x02, 0xa1, 0x18, 0x63, 0x01}), ErrUndecodable},
		{"unknown kind", seal(999, 1, codec.FlagMandatory, []byte{0xa0}), ErrUnknownKind},
		{"unknown version", seal(uint16(KindJobKill), 2, codec.FlagMandatory, []byte{0xa0}), ErrUnknownKind},
	} {
		if _, err := Decode(c.data); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
	if c, err := Decode(seal(999, 1, 0, []byte{0xa0})); err != nil || !c.Skip || c.Body != nil {
		t.Errorf("an unknown optional kind: %+v, %v", c, err)
	}
}

func TestEncodeRejectsLargeCommands(t *testing.T) {
	body := &JobEnqueue{Jobs: []model.JobSpec{{Command: []string{strings.Repeat("x", MaxCommandBytes)}}}}
	if _, err := Encode(Request{}, body); !errors.Is(err, ErrTooLarge) {
		t.Errorf("%v, want ErrTooLarge", err)
	}
	if _, err := Encode(Request{}, model.Job{}); err == nil {
		t.Error("a body without a kind was encoded")
	}
}
