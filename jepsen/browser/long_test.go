package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// TestTheLongestTextsAreReadable fills each field that a user or an operator writes with one word.
func TestTheLongestTextsAreReadable(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	word := func(n int) string { return strings.Repeat("W", n) }
	host, user, reason := strings.Repeat("m", 63), word(model.MaxNameBytes), word(model.MaxNoteBytes)
	l := emptyLab(t, []labHost{{host, 8, word(100), 81559}}, 10*time.Hour)
	l.enableFeatures(t)
	l.runtime = func(j *model.Job) time.Duration { return time.Duration(2+2*(j.Number%6)) * time.Hour }
	l.fails = func(*model.Job) bool { return true }
	job := model.JobSpec{Submitter: user, Name: word(model.MaxJobName), Selector: "model=" + word(100), Command: []string{"echo", word(60_000)}, Cwd: "/" + word(800), Env: map[string]string{word(200): "1"}}
	l.must(t, &command.JobEnqueue{Jobs: []model.JobSpec{{Kind: model.KindHold, Submitter: user, Selector: "vram", MaxRuntimeS: 86400, Note: reason}}})
	wide := job
	wide.Submitter, wide.Name = strings.Repeat("研究", 20), strings.Repeat("訓練", 10)
	l.must(t, &command.JobEnqueue{Jobs: []model.JobSpec{wide}})
	for range 16 {
		l.must(t, &command.JobEnqueue{Jobs: []model.JobSpec{job}})
	}
	job.Command = []string{"echo", "{" + word(model.MaxAxisName) + "}", word(60_000)}
	l.must(t, &command.JobEnqueue{Jobs: []model.JobSpec{job}, Each: []model.Axis{{Name: word(model.MaxAxisName), Values: []string{word(200), "1"}}}})
	for step := range int(10 * time.Hour / labStep) {
		l.step(t, func() {
			if step == 90 {
				l.must(t, &command.DeviceFault{Device: host + ":gpu0", Detail: reason})
				l.must(t, &command.HostDrain{Host: host, By: user, Reason: reason})
			}
		})
	}
	origin := l.serve(t)
	open(t, origin).readsAll("long-", map[string]string{
		"overview": "/", "jobs": "/jobs", "devices": "/devices", "usage": "/usage", "hosts": "/usage?by=host", "cluster": "/cluster", "hold": "/holds/new?device=" + host + ":gpu0",
		"held": "/jobs/j-1", "running": "/jobs/j-5", "queued": "/jobs/j-18", "user": "/users/" + user, "host": "/hosts/" + host, "device": "/devices/" + host + ":gpu0",
		"drain": "/hosts/" + host + "/drain",
		"array": "/arrays/" + model.ArrayID(l.find(t, "the array", (*model.Job).InArray).Array),
	})
}

func TestTheOverviewOfAThousandDevicesIsReadable(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	if !chosen("large-overview") {
		t.Skip("-pages does not name it")
	}
	var hosts []labHost
	for i := range 125 {
		hosts = append(hosts, labHost{fmt.Sprintf("gpu-node-%03d", i), 8, h200, 143771})
	}
	b := open(t, newLab(t, hosts, 12*time.Hour, 2500, 2*time.Hour).serve(t))
	b.readsAll("large-", map[string]string{"overview": "/"})
	if height := evaluate[int](b, `document.documentElement.scrollHeight`); height > 2500 {
		t.Errorf("the page is %d pixels high", height)
	}
}
