package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/mcp"
	"rcd/cmd/rc/internal/project"
	"rcd/model"
	"rcd/wire"
)

const (
	xid79    = "gpu0 reported XID 79 (the GPU has fallen off the bus)"
	outsider = "python (pid 4711)"
)

// shownAs returns what show prints to a terminal with 80 columns, or to a pipe, with single spaces.
func shownAs(t *testing.T, terminal bool, show func(io.Writer) error) string {
	t.Helper()
	var out bytes.Buffer
	w := io.Writer(&out)
	if terminal {
		w = &table.Page{Writer: &out, Cols: 80}
	}
	if err := show(w); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out.String()) {
		if terminal && utf8.RuneCountInString(line) > 81 {
			t.Errorf("too wide: %s", line)
		}
	}
	return strings.Join(strings.Fields(out.String()), " ")
}

func wantTexts(t *testing.T, got string, wanted []string, unwanted ...string) {
	t.Helper()
	for _, text := range wanted {
		if !strings.Contains(got, text) {
			t.Errorf("no %q in: %s", text, got)
		}
	}
	for _, text := range unwanted {
		if strings.Contains(got, text) {
			t.Errorf("%q in: %s", text, got)
		}
	}
}

func TestAJobOnAnUnreachableHostHasAWarning(t *testing.T) {
	now := time.Now()
	view := wire.JobView{Job: wire.Job{ID: "j-1", Kind: "job", State: "running", DeviceID: "box:gpu0"}, NoContactSince: &now}
	details := shownAs(t, false, func(w io.Writer) error {
		return describe.PrintJob(w, &describe.JobDescription{JobView: view}, now, false)
	})
	for _, text := range []string{details, mcp.StateOf(&view)} {
		wantTexts(t, text, []string{"host box is unreachable"})
	}
}

func TestListsAndDetailsOfAJobNameTheXID(t *testing.T) {
	now := time.Now()
	job := wire.Job{
		ID: "j-48213", Kind: "job", DeviceID: "gpu-node-17:gpu0", Submitter: "ann", Command: []string{"python", "train.py"}, SubmittedAt: now, State: "failed",
		ExitCode: new(1), Code: "exited", KillReason: xid79, Message: "failed with exit code 1: " + xid79 + "; origin: device", Origin: "device",
		EarlierAttempts: []wire.Attempt{{Number: 1, DeviceID: "box:gpu1", FinishedAt: now, Message: "killed: gpu1 reported XID 119; origin: device"}},
	}
	for _, terminal := range []bool{true, false} {
		list := shownAs(t, terminal, func(w io.Writer) error { return describe.JobListing(now).Table(w, []wire.Job{job}, false) })
		wantTexts(t, list, []string{job.Message})
		details := shownAs(t, terminal, func(w io.Writer) error {
			return describe.PrintJob(w, &describe.JobDescription{JobView: wire.JobView{Job: job}}, now, false)
		})
		wantTexts(t, details, []string{job.Message, "box:gpu1: " + job.EarlierAttempts[0].Message})
	}
	wantTexts(t, mcp.StateOf(&wire.JobView{Job: job}), []string{job.Message, job.EarlierAttempts[0].Message})

	var final failure.Result
	describeIn(&final, &job)
	wantTexts(t, shownAs(t, false, func(w io.Writer) error { return table.PrintJSON(w, final, false) }), []string{job.Message, "XID 119"})

	var messages bytes.Buffer
	withoutLogs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		reply(w, http.StatusNotFound, wire.Error{Code: wire.CodeNotFound})
	}))
	defer withoutLogs.Close()
	c, err := client.New(client.Options{Controllers: []string{withoutLogs.URL}, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	r := (&app{ctx: t.Context(), stderr: &messages}).runner(c, "")
	r.Job = &job
	r.ReportAttempts()
	if err := r.exit(); err != failure.Exit(1) || strings.Count(messages.String(), "XID 119") != 1 || !strings.HasSuffix(messages.String(), job.Message+"\n") {
		t.Errorf("%v: %s", err, &messages)
	}
}

func TestDetailsLeaveOutWhatWasNotMeasured(t *testing.T) {
	details := func(state string, r model.Resources) string {
		d := describe.JobDescription{JobView: wire.JobView{Job: wire.Job{ID: "j-1", State: state, Used: wire.UsedOf(&r)}}}
		return shownAs(t, true, func(w io.Writer) error { return describe.PrintJob(w, &d, time.Now(), false) })
	}
	wantTexts(t, details("succeeded", model.Resources{GPUSamples: 2, GPUPercentSum: 174, PeakGPUBytes: 70 << 30, PeakHostBytes: 1}),
		[]string{"utilization 87 %", "GPU memory 70.0 GiB", "host memory 1 MiB"}, "so far")
	wantTexts(t, details("running", model.Resources{GPUSamples: 2}), []string{"utilization 0 % so far"}, "memory")
	wantTexts(t, details("succeeded", model.Resources{PeakHostBytes: 5 << 20}), []string{"host memory 5 MiB"}, "GPU")
	if used := wire.UsedOf(&model.Resources{}); used != nil {
		t.Errorf("%+v", used)
	}
}

func TestAGPUThatIsUsedOutsideIsShownWithItsProcess(t *testing.T) {
	d := wire.DeviceView{Device: wire.Device{ID: "workstation-of-ann:gpu0", State: "ready"}, UsedOutside: outsider}
	status := &wire.Status{Health: wire.Healthy, Devices: wire.DeviceCounts{Total: 1, UsedOutside: 1}}
	hosts := []wire.Host{{Name: "workstation-of-ann", State: wire.HostReady, LastContactAt: time.Now(), UsedOutside: []wire.OutsideUse{{DeviceID: d.Device.ID, Process: outsider}}}}
	explained := &wire.Explain{
		Matching: []string{d.Device.ID}, Free: []string{d.Device.ID}, Tolerating: []string{},
		Availability: map[string]wire.Availability{d.Device.ID: wire.DeviceUsedOutside},
		Devices:      []wire.ExplainedDevice{{WaitDevice: wire.WaitDevice{DeviceID: d.Device.ID, State: "ready"}, Tolerates: true, UsedOutside: outsider}},
	}
	for _, show := range []func(io.Writer) error{
		func(w io.Writer) error { return describe.DeviceListing.Table(w, []wire.DeviceView{d}, false) },
		func(w io.Writer) error {
			return describe.PrintDevice(w, &wire.Describe{DeviceView: d}, time.Now(), false)
		},
		func(w io.Writer) error { return describe.HostListing(time.Now(), hosts).Table(w, hosts, false) },
		func(w io.Writer) error { return describe.PrintExplanation(w, explained) },
	} {
		wantTexts(t, shownAs(t, true, show), []string{"used outside rc by " + outsider}, "free: 1")
	}
	agent := shownAs(t, false, func(w io.Writer) error {
		return (&mcp.Tools{Now: time.Now}).PrintStatus(w, status, &mcp.Overview{Outside: []wire.DeviceView{d}})
	})
	wantTexts(t, agent, []string{"0 of 1 free, 1 used outside rc", outsider}, "free:")
}

func TestAnExplanationFitsATerminal(t *testing.T) {
	const id = "workstation-of-ann:gpu0"
	long := strings.Repeat("some words ", 12) + "end"
	e := &wire.Explain{
		Matching: []string{id}, Tolerating: []string{id}, Availability: map[string]wire.Availability{id: wire.DeviceFree},
		Devices: []wire.ExplainedDevice{{WaitDevice: wire.WaitDevice{DeviceID: id, Suspect: "a " + long}, Tolerates: true}},
	}
	e.Reasons, e.ExpectedStart.Note = []wire.WaitReason{{Message: "b " + long}}, "c "+long
	report := &project.Report{Options: []project.Option{{Key: "setup", Value: "pip install " + long, Origin: project.Origin{From: project.Flags}}}}
	for _, terminal := range []bool{true, false} {
		wantTexts(t, shownAs(t, terminal, func(w io.Writer) error { return describe.PrintExplanation(w, e) }), []string{"a " + long, "b " + long, "c " + long})
		if got := shownAs(t, terminal, report.Print); !strings.Contains(strings.Replace(got, " flag", "", 1), "setup pip install "+long) {
			t.Errorf("the report is %q", got)
		}
	}
}

func TestAFullGPUIsShownWithItsProcessAndItsGroup(t *testing.T) {
	d := wire.DeviceView{Device: wire.Device{ID: "box:gpu0", State: "ready"}, UsedOutside: outsider, Full: true, Group: "vision"}
	hosts := []wire.Host{{Name: "box", Group: d.Group, State: wire.HostReady, UsedOutside: []wire.OutsideUse{{DeviceID: d.Device.ID, Process: outsider, Full: true}}}}
	for _, show := range []func(io.Writer) error{
		func(w io.Writer) error { return describe.DeviceListing.Table(w, []wire.DeviceView{d}, false) },
		func(w io.Writer) error {
			return describe.PrintDevice(w, &wire.Describe{DeviceView: d}, time.Now(), false)
		},
		func(w io.Writer) error { return describe.HostListing(time.Now(), hosts).Table(w, hosts, false) },
	} {
		wantTexts(t, shownAs(t, false, show), []string{"full", outsider, d.Group}, "no other device is free")
	}
	e := &wire.Explain{Matching: []string{"box:gpu0", "far:gpu0"}, Full: []string{"box:gpu0"}, Foreign: []string{"far:gpu0"}}
	e.Availability = map[string]wire.Availability{"box:gpu0": wire.DeviceFull, "far:gpu0": wire.DeviceForeign}
	wantTexts(t, shownAs(t, false, func(w io.Writer) error { return describe.PrintExplanation(w, e) }), []string{"0/2, 1 for another group, 1 full"})
	status := &wire.Status{Devices: wire.DeviceCounts{Total: 5, Free: 2, Foreign: 2, UsedOutside: 3, Full: 1}, NextFree: &wire.NextFree{DeviceID: "far:gpu0"}}
	wantTexts(t, describe.DeviceLine(status, time.Now()), []string{"0 of 5 free, 2 for another group, 1 full, 2 used outside rc", "far:gpu0"})
	var lost wire.Status
	lost.Devices.Add(wire.DeviceNoContact)
	wantTexts(t, describe.DeviceLine(&lost, time.Now()), []string{"0 of 1 free, 1 unreachable"})
	status.Devices.Foreign, status.Devices.Reserved = 1, 1
	wantTexts(t, describe.DeviceLine(status, time.Now()), []string{"0 of 5 free, 1 reserved, 1 for another group", "far:gpu0"})
	wantTexts(t, shownAs(t, false, func(w io.Writer) error {
		return (&mcp.Tools{Now: time.Now}).PrintStatus(w, status, &mcp.Overview{Free: []wire.DeviceView{{Device: d.Device, ReservedFor: "j-7"}}})
	}), []string{"reserved: box:gpu0 (for j-7)"}, "free:")
}

func TestADeviceThatReturnsByItselfNeedsNoClear(t *testing.T) {
	d := wire.Describe{DeviceView: wire.DeviceView{Device: wire.Device{ID: "box:gpu0", State: "unhealthy"}, QuarantineCategory: "fault", QuarantineReason: "in use", ReturnsByItself: true}}
	wantTexts(t, shownAs(t, true, func(w io.Writer) error { return describe.PrintDevice(w, &d, time.Now(), false) }), []string{"returns to service automatically"}, "rc clear")
	wantTexts(t, describe.StateNote(d.DeviceView, human.Whole), []string{"returns by itself", "in use"})
}

func TestHostsShowTheirSharesBesideLongNames(t *testing.T) {
	var hosts []wire.Host
	for i, shares := range []string{"cpu+memory+pids", model.SharesNone, ""} {
		hosts = append(hosts, wire.Host{Name: "gpu-node-0" + string(rune('1'+i)) + ".example.org", State: wire.HostReady, LastContactAt: time.Now(), Version: "1.12.0", Shares: shares})
	}
	table := func(w io.Writer) error { return describe.HostListing(time.Now(), hosts).Table(w, hosts, false) }
	wantTexts(t, shownAs(t, false, table), []string{"cpu+memory+pids gpu-node-02", "none enforced gpu-node-03", "1.12.0 -"})
	wantTexts(t, shownAs(t, true, table), []string{"all gpu-node-02.example.org", "none gpu-node-03.example.org"}, "…")
}

// A job on two hosts matches nothing if the GPUs are slices. It must not run on other devices instead.
func TestSlicesAreNotTakenForAClusterWithoutGPUs(t *testing.T) {
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			refuse(w, http.StatusBadRequest, failure.CodeNoMatch, "too few whole GPUs match")
		case r.URL.Query().Get("hosts") == "2":
			reply(w, http.StatusOK, wire.Explain{})
		default:
			reply(w, http.StatusOK, wire.Explain{Matching: []string{"box:gpu0-mig0", "far:gpu0-mig0"}})
		}
	}))
	defer controller.Close()
	c, err := client.New(client.Options{Controllers: []string{controller.URL}, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var messages bytes.Buffer
	r := (&app{ctx: t.Context(), stderr: &messages}).runner(c, "")
	r.AnyGPU = true
	if err := r.Submit(client.SubmitOptions{Selector: describe.GPULabel, Hosts: 2, Submitter: "ann", Command: []string{"train"}}); !failure.HasCode(err, failure.CodeNoMatch) {
		t.Errorf("submit: %v", err)
	}
	if _, err := r.Explain(client.ExplainOptions{Selector: describe.GPULabel, Hosts: 2}); err != nil {
		t.Fatal(err)
	}
	wantTexts(t, messages.String(), []string{"2 MIG slices"}, "no GPU")
}
