package enginehealth

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/container"
	"rcd/model"
)

// fakeHost is an agent with an engine that returns these errors. Only one goroutine uses it at a time.
type fakeHost struct {
	find, check, try error

	devices  []string // of the last trial
	checks   int
	reported string
}

func (h *fakeHost) FindEngine(context.Context) (container.Engine, error) {
	return container.Engine{}, h.find
}

func (h *fakeHost) Trial(_ container.Engine, devices []string) Trial {
	h.devices = devices
	return h
}

func (h *fakeHost) Check(context.Context) error {
	h.checks++
	return h.check
}

func (h *fakeHost) Try(context.Context, string) error { return h.try }

func (h *fakeHost) Report(lack *model.Inability) {
	h.reported = ""
	if lack != nil {
		h.reported = lack.Detail
	}
}

var (
	errDown   = errors.New("down")
	errBroken = errors.New("broken")
)

func TestAnEngineIsReportedAsDownOnlyIfItHasOnceResponded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeHost{}
		source := New(t.Context(), h, t.TempDir()).Source()
		for i, step := range []struct {
			after           time.Duration
			find            error
			label, reported string
		}{
			{0, errDown, "", ""},
			{engineEvery, nil, "docker", ""},
			{engineRecheck, errDown, "docker", ""}, // no search is due
			{engineEvery, errDown, "", "down"},
			{engineRecheck, nil, "", "down"},
			{engineRecheck, nil, "docker", ""},
			{engineEvery, container.ErrNoEngine, "", ""},
		} {
			<-time.After(step.after + time.Second)
			h.find = step.find
			labels, err := source.Detect(t.Context())
			if err != nil || labels[""][model.ContainerLabel] != step.label || h.reported != step.reported {
				t.Errorf("step %d: labels %v, report %q, %v; want %+v", i, labels, h.reported, err, step)
			}
		}
	})
}

func TestAnImageIsTheCauseOnlyIfOtherImagesStart(t *testing.T) {
	for name, c := range map[string]struct {
		host     fakeHost
		image    string
		cause    bool
		reported string
	}{
		"broken image":            {fakeHost{try: errBroken}, "x", true, ""},
		"broken engine":           {fakeHost{try: errBroken, check: errBroken}, "x", false, "broken"},
		"temporary":               {fakeHost{}, "x", false, ""},
		"no response":             {fakeHost{find: errDown, try: errBroken}, "x", false, ""},
		"no trial of the image":   {fakeHost{try: container.ErrNoTrial}, "x", false, ""},
		"no trial of the engine":  {fakeHost{try: errBroken, check: container.ErrNoTrial}, "x", false, ""},
		"download":                {fakeHost{try: errBroken}, "", false, ""},
		"download, broken engine": {fakeHost{check: errBroken}, "", false, "broken"},
	} {
		cause := New(t.Context(), &c.host, t.TempDir()).Examine(c.image, nil)
		if cause != c.cause || c.host.reported != c.reported {
			t.Errorf("%s: cause %v, report %q; want %v, %q", name, cause, c.host.reported, c.cause, c.reported)
		}
	}
}

func TestAFaultSurvivesARestartUntilItsTrialPassesTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, devices := t.TempDir(), []string{"gpu1"}
		New(t.Context(), &fakeHost{try: errBroken, check: errBroken}, dir).Examine("x", devices)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		h := &fakeHost{}
		m := New(ctx, h, dir)
		m.Load()
		if h.reported != "broken" {
			t.Errorf("after a restart the report is %q, want the stored one", h.reported)
		}
		m.Run()
		if h.reported != "" || h.checks != 2 || !slices.Equal(h.devices, devices) {
			t.Errorf("%+v, want no report after two checks of %v", h, devices)
		}
		New(t.Context(), h, dir).Load()
		if h.reported != "" {
			t.Errorf("the withdrawn report %q has returned", h.reported)
		}
	})
}

func TestACancelledCheckReportsNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h := &fakeHost{try: ctx.Err(), check: ctx.Err()}
	if New(ctx, h, t.TempDir()).Examine("x", nil) || h.reported != "" {
		t.Errorf("the image or the engine counts as broken: %+v", h)
	}
}

func TestAnEngineFromASnapGetsOneTrialBeforeItsFirstJob(t *testing.T) {
	snap := container.Engine{Program: filepath.Join(t.TempDir(), "snap")}
	if err := os.WriteFile(snap.Program, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, h := range []*fakeHost{{}, {check: errBroken}} {
		m := New(t.Context(), h, t.TempDir())
		for range 2 {
			if err := m.CheckSnap(snap); (err == nil) != (h.check == nil) || h.checks != 1 {
				t.Errorf("%v after %d trials, want %v after one", err, h.checks, h.check)
			}
		}
	}
}

func TestAnEngineThatFailsEveryOtherCheckStaysReported(t *testing.T) {
	var f *engineFault
	now := time.Unix(0, 0)
	for i := range 1000 {
		f = f.afterCheck(&engineFault{Detail: fmt.Sprint(i)}, now)
		if pause := f.due.Sub(now); pause < engineRecheck || pause > engineEvery {
			t.Fatalf("the next check is due after %v", pause)
		}
		if f = f.afterCheck(nil, f.due); f == nil || f.Detail != "0" {
			t.Fatalf("after check %d, the fault is %+v", i, f)
		}
		now = f.due
	}
	if f = f.afterCheck(nil, now); f != nil {
		t.Errorf("after two passes, the fault is %+v", f)
	}
}
