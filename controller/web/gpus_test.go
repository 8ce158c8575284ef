package web

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

// steadyGPU returns a series with a point in each of these steps of a minute.
func steadyGPU(device string, percent int, steps ...int64) wire.GPUSeries {
	series := wire.GPUSeries{Device: device, MemorySize: 80 << 30}
	for _, step := range steps {
		series.Points = append(series.Points, wire.GPUPoint{Seconds: 60 * step, Utilization: &percent, MemoryUsed: new(uint64(20 << 30))})
	}
	return series
}

func TestAChartBreaksItsLinesAtGaps(t *testing.T) {
	c := chartOf(steadyGPU("box:gpu0", 50, 1, 2, 6), time.Minute, 10*time.Minute)
	if c.Busy != "M100 100 300 100M600 100 700 100" || c.Memory != "M100 150 300 150M600 150 700 150" {
		t.Errorf("utilisation %q, memory %q", c.Busy, c.Memory)
	}
	if want := []chartGap{{0, 100}, {300, 300}, {700, 300}}; !reflect.DeepEqual(c.Gaps, want) {
		t.Errorf("gaps %v", c.Gaps)
	}
	for _, figure := range []string{"box:gpu0", "10 min", "50 %", "20.0 GiB", "80.0 GiB", "7 min"} {
		if !strings.Contains(c.Summary, figure) {
			t.Errorf("%q lacks %q", c.Summary, figure)
		}
	}
	if c := chartOf(steadyGPU("box:gpu0", 0, 0), time.Minute, time.Minute+maxLag); c.Gaps != nil || c.Busy == "" {
		t.Errorf("an idle GPU that awaits its next reading: %+v", c)
	}
	onlyMemory := wire.GPUSeries{Device: "box:mig0", MemorySize: 1 << 30, Points: []wire.GPUPoint{{MemoryUsed: new(uint64(0))}}}
	if c := chartOf(onlyMemory, time.Second, 0); c.Busy != "" || c.Mean != nil || c.Memory != "M0 200 1000 200" {
		t.Errorf("without a utilisation: %+v", c)
	}
}

func TestAnAxisOfTimeHasFewRoundLabels(t *testing.T) {
	for length, want := range map[time.Duration]string{
		time.Second: "1 s", 70 * time.Second: "60 s", 100 * time.Minute: "90 min", 14 * time.Hour: "12 h", 45 * 24 * time.Hour: "40 d",
	} {
		if ticks := timeTicks(length); len(ticks) > maxTicks+1 || ticks[len(ticks)-1].Text != want {
			t.Errorf("%v: %v", length, ticks)
		}
	}
}

func TestThePageOfAJobDrawsItsGPUsOrSaysWhyNot(t *testing.T) {
	bodies := lab(1, 1, 1)
	job := func(number int, state string, history wire.GPUHistory) wire.Job {
		j := wire.Job{ID: fmt.Sprintf("j-%d", number), Kind: "job", State: state, DeviceID: fmt.Sprintf("box%d:gpu0", number), StartedAt: at(-time.Hour)}
		if state != "running" {
			j.FinishedAt = at(-58 * time.Minute)
		}
		bodies["/v1/jobs/"+j.ID], bodies["/v1/jobs/"+j.ID+"/gpus/history"] = wire.JobView{Job: j}, history
		return j
	}
	drawn := func(number int) wire.GPUHistory {
		return wire.GPUHistory{StepSeconds: 60, GPUs: []wire.GPUSeries{steadyGPU(fmt.Sprintf("box%d:gpu0", number), 73, 0, 1)}}
	}
	job(10, "succeeded", drawn(10))
	job(11, "running", wire.GPUHistory{Missing: wire.HistoryNotKept, Message: "upgrade rcd"})
	bodies["/v1/jobs/j-11/gpus"] = []wire.GPUUse{{Device: "box11:gpu0", Utilization: new(87)}}
	job(12, "succeeded", wire.GPUHistory{Missing: wire.HistoryNotMeasured, Message: "not measured"})
	away := job(13, "failed", wire.GPUHistory{Missing: wire.HistoryHostAway, Message: "box13 is away"})
	ranks := []wire.Job{job(14, "failed", drawn(14)), away}
	for number := 15; number < 19; number++ {
		ranks = append(ranks, job(number, "failed", drawn(number)))
	}
	bodies["/v1/jobs/j-14"], bodies["/v1/jobs/j-18"] = wire.JobView{Job: ranks[0], Ranks: ranks}, wire.JobView{Job: ranks[5], Ranks: ranks}

	b := open(t, &fakeAPI{bodies: bodies}, false)
	for id, c := range map[string]struct {
		charts int
		hidden bool
		text   string
	}{
		"j-2":  {0, true, ""}, // it is queued
		"j-10": {1, false, "mean 73 %"},
		"j-11": {0, false, "upgrade rcd|87 % busy"},
		"j-12": {0, true, ""},
		"j-14": {3, false, "box13 is away|box16:gpu0 over|2 more hosts"},
		"j-18": {4, false, "box18:gpu0 over"},
	} {
		status, page := b.get("/jobs/" + id)
		_, panel, found := strings.Cut(page, `id="gpus"`)
		attributes, _, _ := strings.Cut(panel, ">")
		if charts := strings.Count(panel, `class="plot" role="img"`); status != http.StatusOK || !found || charts != c.charts ||
			strings.Contains(attributes, "hidden") != c.hidden {
			t.Errorf("%s: status %d, %d charts, attributes %q", id, status, charts, attributes)
		}
		for text := range strings.SplitSeq(c.text, "|") {
			if !strings.Contains(panel, text) {
				t.Errorf("%s does not contain %q", id, text)
			}
		}
	}
}

func TestAHostThatHangsLeavesANote(t *testing.T) {
	bodies := lab(1, 1, 1)
	hangs := make(hanging)
	bodies["/v1/jobs/j-1/gpus/history"] = hangs
	b := open(t, &fakeAPI{bodies: bodies}, false)
	t.Cleanup(func() { close(hangs) })
	if _, page := b.get("/jobs/j-1"); !strings.Contains(page, "waiting for box0") {
		t.Error(page)
	}
}

// hanging is a body that is not sent until it is closed.
type hanging chan struct{}

func (h hanging) MarshalJSON() ([]byte, error) {
	<-h
	return []byte("{}"), nil
}
