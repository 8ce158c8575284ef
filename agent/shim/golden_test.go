package shim

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"rcd/agent/container"
	"rcd/agent/devlock"
	"rcd/agent/proc"
	"rcd/internal/codec"
	"rcd/model"
	"rcd/wire"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s: the format has changed:\n%s", name, got)
	}
}

func fullResult() Result {
	r := Result{StartedAt: 1_700_000_000_000_000_001, OnlyThisJob: true, WithHold: true, Outcome: model.Outcome{
		JobRef: model.JobRef{Job: 48213, Lease: 48220}, End: model.EndKilled, Reason: "cancelled", Origin: model.OriginHost,
		OutputKnown: true, OutputLength: 1 << 33, OutputDigest: []byte{0, 255}, Faults: []model.Fault{{Detail: "pid 42 (python train.py)"}},
	}}
	r.setExitCode(0)
	return r
}

func TestRecordsAreFrozen(t *testing.T) {
	hold := wire.StartJob{JobRef: model.JobRef{Job: 1, Lease: 2}, JobSpec: model.JobSpec{Kind: model.KindHold, Cwd: "/"}}
	records := []struct {
		name string
		kind uint16
		v    any
	}{
		{"spec", kindSpec, order{
			Spec: Spec{
				StartJob: wire.StartJob{
					JobRef: model.JobRef{Job: 48213, Lease: 48220}, Devices: []string{"box:gpu0"},
					JobSpec: model.JobSpec{
						Command: []string{"python", "train.py"}, Cwd: "/data", Env: map[string]string{"PATH": "/bin"}, MaxRuntimeS: 3600, IdleTimeoutS: 60,
					},
				},
				Grace: 10 * time.Second, OutputBound: 1 << 30,
			},
			Mark: "MARK", Boot: "boot",
		}},
		{"hold", kindSpec, order{Spec: Spec{StartJob: hold, Grace: time.Second, OutputBound: 1 << 30}, Mark: "M", Boot: "b"}},
		{"process", kindProcess, processRecord{Boot: "boot", Shim: proc.ID{PID: 41, Start: 4700}, Job: proc.ID{PID: 42, Start: 4711}, StartedAt: 1_700_000_000_000_000_001,
			Cgroup: "/sys/fs/cgroup/system.slice/rcd.service/rc-j-48213-MARK"}},
		{"result", kindResult, fullResult()},
		{"result without code", kindResult, Result{Outcome: model.Outcome{End: model.EndSupervisorDied, Reason: reasonShimDied, Origin: model.OriginAgent}}},
		{"hold of simulated devices", kindSpec, order{Spec: Spec{StartJob: hold, Grace: time.Second, OutputBound: 1 << 30,
			Simulated: &devlock.Devices{Dir: "/w", Names: []string{"gpu0", "gpu1"}}}, Mark: "M", Boot: "b"}},
		{"with closed devices", kindSpec, order{Spec: Spec{StartJob: hold, OutputBound: 1 << 30,
			Closed: []proc.DeviceNode{{Major: 195, Minor: 1}}}, Mark: "M", Boot: "b"}},
		{"of another user", kindSpec, order{Spec: Spec{StartJob: hold, OutputBound: 1 << 30,
			User: &proc.User{UID: 1000, GID: 100, Groups: []uint32{100, 44}}}, Mark: "M", Boot: "b"}},
		{"in a container", kindSpec, order{Spec: Spec{StartJob: hold, OutputBound: 1 << 30, Container: &container.Container{
			Engine: container.Engine{Program: "/bin/podman", Podman: true, Env: []string{"A=b"}, Timeout: time.Second}, Name: "rc-j-1", GPUs: []string{"GPU-a"},
			Devices: []string{"/dev/kfd"}, Inside: "rc-j-0", ImageTimeout: time.Minute}}, Mark: "M", Boot: "b"}},
	}
	var got strings.Builder
	for _, r := range records {
		data, err := encodeRecord(r.kind, r.v)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "%s\n%s", r.name, hex.Dump(data))
		back := reflect.New(reflect.TypeOf(r.v))
		if err := decodeRecord(r.kind, data, back.Interface()); err != nil {
			t.Fatalf("%s: %v", r.name, err)
		}
		again, err := encodeRecord(r.kind, back.Elem().Interface())
		if err != nil || !bytes.Equal(again, data) {
			t.Errorf("%s: reads back as %+v, %v", r.name, back.Elem().Interface(), err)
		}
		if err := decodeRecord(r.kind+1, data, back.Interface()); err == nil {
			t.Errorf("%s: accepted as another kind", r.name)
		}
	}
	golden(t, "records.golden", got.String())
}

func TestMessagesAreFrozen(t *testing.T) {
	status := Status{Phase: Running, Job: proc.ID{PID: 42, Start: 4711}, StartedAt: time.Unix(1_700_000_000, 1), Output: 12345, Killing: model.Kill{Reason: "cancelled"}, MaxRuntime: time.Hour}
	messages := []struct {
		name string
		m    message
	}{
		{"hello", message{Type: typeHello, Hello: &helloBody{Version: 1, Job: 48213, Shim: proc.ID{PID: 41, Start: 4700}}}},
		{"report", message{Type: typeHello, Hello: &helloBody{Version: 1, Job: 1, Shim: proc.ID{PID: 41, Start: 4700}}, Status: Status{Phase: Ended}.body()}},
		{"status", message{Type: typeStatus, Status: status.body()}},
		{"kill", message{Type: typeKill, Kill: &model.Kill{Reason: "cancelled"}}},
		{"ping", message{Type: typePing}},
		{"failed", message{Type: typeFailed, Problem: &problemBody{Text: "no room", Origin: model.OriginHost}}},
		{"extend", message{Type: typeExtend, Extend: &extendBody{MaxRuntime: time.Hour}}},
		{"consumed", message{Type: typeConsumed, Consumed: &consumedBody{Offset: 1 << 33}}},
		{"open input", message{Type: typeOpenInput, OpenInput: &openInputBody{Writer: 7}}},
		{"input", message{Type: typeInput, Input: &inputBody{Offset: 1 << 33, Data: []byte("ls\n\xff")}}},
		{"end of input", message{Type: typeEndInput, EndInput: &endInputBody{Offset: 1 << 33}}},
		{"resize", message{Type: typeResize, Resize: &resizeBody{Cols: 132, Rows: 50}}},
		{"input state", message{Type: typeInputState, InputState: &inputStateBody{Writer: 7, Accepted: 9, Written: 8, Limit: 65544, Ended: true}}},
		{"input taken", message{Type: typeInputState, InputState: &inputStateBody{Writer: 8, Code: inputTaken}}},
	}
	var got strings.Builder
	for _, c := range messages {
		var wire bytes.Buffer
		if err := codec.WriteMessage(&wire, c.m, messageLimit); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "%s\n%s", c.name, hex.Dump(wire.Bytes()))
		var back message
		if err := codec.ReadMessage(&wire, &back, messageLimit); err != nil || !reflect.DeepEqual(back, c.m) {
			t.Errorf("%s: reads back as %+v, %v", c.name, back, err)
		}
	}
	golden(t, "messages.golden", got.String())
	if back := status.body().status(); !reflect.DeepEqual(back, status) {
		t.Errorf("status reads back as %+v", back)
	}
}

func TestAnUnknownVersionIsRefusedWithWhatToDo(t *testing.T) {
	data := codec.Seal(codec.Header{Version: recordVersion + 1, Kind: kindSpec, Flags: codec.FlagMandatory}, []byte{0xa0})
	data = binary.BigEndian.AppendUint32(data, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
	record := &CorruptError{File: "spec.cbor", Err: decodeRecord(kindSpec, data, &order{})}
	near, far := net.Pipe()
	go func() {
		_ = send(far, message{Type: typeHello, Hello: &helloBody{Version: protocolVersion + 1, Job: 7}})
	}()
	hello := newHandle(t.TempDir(), order{Spec: specOf()}, nil).follow(t.Context(), near)
	for _, err := range []error{record, hello} {
		if !errors.Is(err, errVersion) || !strings.HasSuffix(err.Error(), "of unknown version 2 instead of 1; run the release of rc that started the job") {
			t.Error(err)
		}
	}
}

func TestLongReasonsAreClippedAtARune(t *testing.T) {
	long := strings.Repeat("é", reasonLimit)
	if got := clip("x" + long); len(got) != reasonLimit-1 || !strings.HasSuffix(got, "é") {
		t.Errorf("%d bytes, ends in %q", len(got), got[len(got)-2:])
	}
	if got := clip("short"); got != "short" {
		t.Errorf("%q", got)
	}
}
