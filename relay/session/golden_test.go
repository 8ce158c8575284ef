package session

import (
	"bytes"
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"rcd/internal/codec"
	"rcd/model"
	"rcd/wire"
)

var update = flag.Bool("update", false, "write the golden files instead of comparing")

// samples contains every message with every field set, so that a change of a key, a type or the
// order of fields changes a file.
func samples() map[string]wire.AgentMessage {
	code := int32(143)
	controllers := []wire.Controller{{ID: "c1", Addr: "127.0.0.1:7001"}, {ID: "c2", Addr: "127.0.0.1:7002"}}
	jobs := []wire.ReportedJob{
		{Job: 7, Lease: 41, Phase: wire.PhaseStarting},
		{Job: 8, Lease: 42, Phase: wire.PhaseRunning, Killing: true},
		{Job: 9, Lease: 43, Phase: wire.PhaseEnded},
	}
	start := &wire.StartJob{JobRef: model.JobRef{Job: 7, Lease: 41}, Devices: []string{"box:gpu0", "box:gpu1"}, JobSpec: model.JobSpec{Kind: 1, Command: []string{"echo", "hi"},
		Cwd: "/srv", Env: map[string]string{"B": "2", "A": "1"}, Submitter: "ann", MaxRuntimeS: 3600, IdleTimeoutS: 60, Stdio: 2}}
	limited := []wire.ReportedJob{{Job: 8, Lease: 42, Phase: wire.PhaseRunning, MaxRuntimeS: 3600}}
	fenced := wire.Order{Generation: 1, Term: 5, Index: 900, Seq: 3, Job: 7, Lease: 41}
	startOrder, killOrder, reportOrder, extendOrder := fenced, fenced, fenced, fenced
	startOrder.Kind, startOrder.Start = wire.OrderStart, start
	killOrder.Kind, killOrder.Kill = wire.OrderKill, model.Kill{Reason: "cancelled"}
	reportOrder.Kind = wire.OrderReport
	extendOrder.Kind, extendOrder.MaxRuntimeS = wire.OrderExtend, 7200
	return map[string]wire.AgentMessage{
		"hello": {Hello: &wire.Hello{Protocol: 1, Host: "box", MachineID: "m", BootID: "b", Instance: "i", Term: 5, Index: 900,
			Devices: []model.DeviceSpec{{Name: "gpu0", MaxRuntimeS: 60, Declared: []model.KV{{Key: "rack", Value: "r1"}},
				Detected: []model.KV{{Key: "cpus", Value: "8"}}, KeepDetected: true, Begun: 40}},
			Jobs: jobs, Proof: model.Proof{Isolated: true, SurvivorsChecked: true, SurvivorsFound: true, Detail: "pid 5"},
			RequireManualClear: true, Version: "v1"}},
		"welcome":       {Welcome: &wire.Welcome{Leader: "c1", ClusterID: "k", Generation: 1, Term: 5, Index: 900, Controllers: controllers}},
		"redirect":      {Redirect: &wire.Redirect{Leader: "c2", Addr: "127.0.0.1:7002", Term: 5, Controllers: controllers}},
		"redirect_none": {Redirect: &wire.Redirect{}},
		"heartbeat":     {Heartbeat: &wire.Heartbeat{Seq: 12, Jobs: jobs, WallMS: 1_700_000_000_000}},
		"heartbeat_2":   {Heartbeat: &wire.Heartbeat{Seq: 12, Jobs: limited, WallMS: 1_700_000_000_000}},
		"heartbeat_3": {Heartbeat: &wire.Heartbeat{Seq: 12, Jobs: limited, WallMS: 1_700_000_000_000,
			Idle: []model.IdleJob{{JobRef: model.JobRef{Job: 8, Lease: 42}, IdleMS: 1_800_000}, {JobRef: model.JobRef{Job: 9, Lease: 43}}}}},
		"heartbeat_4": {Heartbeat: &wire.Heartbeat{Seq: 12, Jobs: limited, WallMS: 1_700_000_000_000,
			Services: []model.ServiceReport{{JobRef: model.JobRef{Job: 8, Lease: 42}, Listener: "127.0.0.1:20001", IdleMS: 600_000}}}},
		"heartbeat_outputs": {Heartbeat: &wire.Heartbeat{Seq: 12, Jobs: limited, WallMS: 1_700_000_000_000,
			Outputs: []wire.OutputLength{{JobRef: model.JobRef{Job: 8, Lease: 42}, Length: 77}, {JobRef: model.JobRef{Job: 9, Lease: 43}}}}},
		"heartbeat_ack": {HeartbeatAck: &wire.HeartbeatAck{Seq: 12, Index: 901, Controllers: controllers}},
		"order_start":   {Order: &startOrder},
		"order_kill":    {Order: &killOrder},
		"order_bytes":   {Order: &wire.Order{Generation: 1, Term: 5, Index: 900, Seq: 4, Kind: wire.OrderBytes}},
		"order_report":  {Order: &reportOrder},
		"order_extend":  {Order: &extendOrder},
		"order_ack":     {OrderAck: &wire.OrderAck{Seq: 3, Code: wire.OrderStaleLease, Message: "begun already", Job: &jobs[1]}},
		"outcome-port":  {Outcome: &model.Outcome{JobRef: model.JobRef{Job: 7, Lease: 41}}, MasterPort: 29500},
		"started":       {Started: &wire.ReportedJob{Job: 7, Lease: 41, Phase: wire.PhaseRunning, MasterPort: 29500}},
		"outcome": {Outcome: &model.Outcome{JobRef: model.JobRef{Job: 7, Lease: 41}, End: 1, ExitCode: &code, Reason: "cancelled", Origin: 4, OutputLength: 77,
			OutputDigest: []byte{1, 2, 3}, OutputKnown: true, OutputGap: true, Faults: []model.Fault{{Detail: "pid 9 (sh)"}}}},
		"outcome_no_code": {Outcome: &model.Outcome{JobRef: model.JobRef{Job: 7, Lease: 41}, End: 3, Reason: "record lost"}},
		"outcome_ack":     {OutcomeAck: &wire.OutcomeAck{Job: 7, Lease: 41, Index: 905}},
		"welcome_2": {Welcome: &wire.Welcome{Leader: "c1", ClusterID: "k", Generation: 1, Term: 5, Index: 900, Controllers: controllers,
			Facts: []byte{1, 2, 3}}},
		"facts": {Facts: &wire.Facts{Seq: 4, Labels: []model.DeviceLabels{{Name: "gpu0", Labels: []model.KV{{Key: "cpus", Value: "8"}}}},
			Sheets: []model.SheetText{{Body: "of the host"}, {Name: "gpu0", Body: ""}}}},
		"fault":        {Fault: &model.Fault{Device: "gpu0", Detail: "its record cannot be read"}},
		"fault_ack":    {FaultAck: &wire.FaultAck{Fault: model.Fault{Device: "gpu0", Detail: "its record cannot be read"}, Code: "device_not_found", Message: "register it"}},
		"drain":        {Drain: &wire.HostDrain{Off: true, Kill: true, Reason: "new fans"}},
		"drain_ack":    {DrainAck: &wire.HostDrainAck{HostDrain: wire.HostDrain{Reason: "new fans"}, Jobs: []uint64{7}, Code: "not_found", Message: "register it"}},
		"facts_ack":    {FactsAck: &wire.FactsAck{Seq: 4, Index: 905, Code: "sheet_too_large", Message: "shorten it"}},
		"refused":      {Refused: &wire.Refused{Code: "wrong_machine", Message: "retire the host first"}},
		"announcement": {Announcement: &wire.Announcement{Generation: 1, Term: 6, Leader: "c2", Addr: "127.0.0.1:7002"}},
		"directories": {Directories: &wire.Directories{Generation: 1, Index: 905, Keep: []uint64{7}, Uploads: []wire.Upload{{JobRef: model.JobRef{Job: 7, Lease: 41},
			Directory: 6, Request: 2, Results: []string{"out"}, Owner: "ab", Account: "ann", Device: "box:gpu0", Failed: true, Bundle: "cd"}}}},
		"receipts":    {Receipts: &wire.Receipts{List: []wire.Receipt{{Directory: 6, Owner: "ab", Digest: "cd", Serial: 905}}}},
		"bytes_hello": {BytesHello: &wire.BytesHello{Host: "box", Instance: "i", Term: 5}},
	}
}

func TestAgentMessagesKeepTheirEncoding(t *testing.T) {
	for name, msg := range samples() {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			if err := codec.WriteMessage(&out, msg, wire.MaxAgentMessage); err != nil {
				t.Fatal(err)
			}
			text := hex.EncodeToString(out.Bytes()) + "\n"
			path := filepath.Join("testdata", "messages", name+".hex")
			if *update {
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if text != string(want) {
				t.Errorf("encoding changed; agents of other versions would not understand it\ngot  %swant %s", text, want)
			}
			data, err := hex.DecodeString(strings.TrimSpace(string(want)))
			if err != nil {
				t.Fatal(err)
			}
			var back wire.AgentMessage
			if err := codec.ReadMessage(bytes.NewReader(data), &back, wire.MaxAgentMessage); err != nil {
				t.Fatal(err)
			}
			if describe(back) != describe(msg) || !bytes.Equal(codec.MustMarshal(back), codec.MustMarshal(msg)) {
				t.Errorf("decoded to a different message: %+v", back)
			}
		})
	}
}

func TestEveryAgentMessageHasAGoldenFile(t *testing.T) {
	seen := map[string]bool{}
	for _, msg := range samples() {
		v := reflect.ValueOf(msg)
		for i := range v.NumField() {
			if !v.Field(i).IsZero() {
				seen[v.Type().Field(i).Name] = true
			}
		}
	}
	for i, typ := 0, reflect.TypeFor[wire.AgentMessage](); i < typ.NumField(); i++ {
		if !seen[typ.Field(i).Name] {
			t.Errorf("no sample of %s", typ.Field(i).Name)
		}
	}
}

// TestMessagesOfLaterVersionsAreRead: unknown fields are ignored, and a message of an unknown type is empty.
func TestMessagesOfLaterVersionsAreRead(t *testing.T) {
	for name, c := range map[string]struct {
		later any
		want  wire.AgentMessage
	}{
		"field": {map[int]any{4: map[int]any{1: 12, 99: "new"}}, wire.AgentMessage{Heartbeat: &wire.Heartbeat{Seq: 12}}},
		"type":  {map[int]any{99: map[int]any{1: 12}}, wire.AgentMessage{}},
	} {
		var out bytes.Buffer
		if err := codec.WriteMessage(&out, c.later, wire.MaxAgentMessage); err != nil {
			t.Fatal(err)
		}
		var got wire.AgentMessage
		if err := codec.ReadMessage(&out, &got, wire.MaxAgentMessage); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
