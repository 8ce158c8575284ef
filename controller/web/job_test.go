package web

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestThePageOfAJobNamesItsDevicesReasonAndImage(t *testing.T) {
	bodies := lab(1, 1, 1)
	first := wire.Job{
		ID: "j-3", Kind: "job", State: "failed", Devices: []string{"a:gpu0", "a:gpu1", "a:gpu2"}, StartedAt: at(-time.Hour), FinishedAt: at(-17 * time.Minute),
		ExitCode: new(3), Image: "torch", Entrypoint: new(""), ImageDigest: "sha256:abc", EarlierAttempts: []wire.Attempt{{DeviceID: "c:gpu4,c:gpu5,c:gpu6"}},
	}
	second := first
	second.ID, second.Devices = "j-4", []string{"b:gpu0", "b:gpu1", "b:gpu2"}
	bodies["/v1/jobs/j-3"] = wire.JobView{Job: first, Ranks: []wire.Job{first, second}}
	bodies["/v1/jobs/j-5"] = wire.JobView{Job: wire.Job{ID: "j-5", Kind: "hold", State: "killed", Code: "released", Message: "released", Reason: "a <demo>", ExitCode: new(0)}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for id, counts := range map[string]map[string]int{
		"j-3": {"a:gpu0-2": 1, "b:gpu0-2": 1, "43 min": 1, ">3<": 1, ">none<": 1, "sha256:abc": 1},
		"j-5": {"a &lt;demo&gt;": 1, ">released<": 1, "killed": 0, "Exit code": 0},
	} {
		_, page := b.get("/jobs/" + id)
		facts, rest, _ := strings.Cut(page, `id="gpus"`)
		for text, want := range counts {
			if got := strings.Count(facts, text); got != want {
				t.Errorf("%s has %q %d times", id, text, got)
			}
		}
		if id == "j-3" && !strings.Contains(rest, "c:gpu4-6") {
			t.Error("the devices of the earlier attempt are no range")
		}
	}
}

func TestThePageOfAJobHasTheOutputOfEachHostAndAdvice(t *testing.T) {
	bodies := lab(1, 1, 1)
	var ranks []wire.Job
	for rank := range hostsWithOutput + 2 {
		ranks = append(ranks, wire.Job{ID: fmt.Sprint("j-", 10+rank), Kind: "job", State: "queued", Hosts: hostsWithOutput + 2, Rank: rank})
	}
	bodies["/v1/jobs/j-10"] = wire.JobView{Job: ranks[0], Ranks: ranks}
	bodies["/v1/jobs/j-19"] = wire.JobView{Job: ranks[9], Ranks: ranks}
	bodies["/v1/explain"] = wire.Explain{JobID: "j-2", Advice: []wire.Advice{{MaxRuntimeSeconds: 1800, KeepsPlace: true}}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for id, counts := range map[string]map[string]int{
		"j-10": {"data-output=": hostsWithOutput, `data-output="/jobs/j-11/live"`: 1, "/jobs/j-11/output": 2, "2 more hosts are linked under Hosts. To see all logs": 1},
		"j-19": {"data-output=": 1, `data-output="/jobs/j-19/live"`: 1},
		"j-2":  {"rc change j-2 --max-runtime 30m": 1},
		"j-1":  {"data-output=": 1, "rc change": 0, "for rank": 0},
	} {
		_, page := b.get("/jobs/" + id)
		for text, want := range counts {
			if got := strings.Count(page, text); got != want {
				t.Errorf("%s has %q %d times", id, text, got)
			}
		}
	}
}
