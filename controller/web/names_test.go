package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestPagesShowAndFindTheNameOfAJob(t *testing.T) {
	bodies := lab(1, 1, 1)
	job := wire.Job{ID: "j-3", Kind: "job", State: "failed", Name: "<b>学习率", Command: []string{"true"}}
	bodies["/v1/jobs/j-3"] = wire.JobView{Job: job}
	bodies["/v1/jobs"] = wire.JobList{Jobs: []wire.Job{job}}
	bodies["/v1/queue"] = wire.Queue{Jobs: []wire.JobView{{Job: job}}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for _, path := range []string{"/", "/jobs", "/jobs/j-3", "/jobs?q=学习"} {
		_, page := b.get(path)
		if want := `href="/jobs?name=%3Cb%3E%E5%AD%A6%E4%B9%A0%E7%8E%87"><bdi>&lt;b&gt;学习率</bdi>`; !strings.Contains(page, want) {
			t.Errorf("%s does not contain %s", path, want)
		}
	}
}
