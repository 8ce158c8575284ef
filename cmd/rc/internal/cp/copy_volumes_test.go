package cp

import (
	"os"
	"strings"
	"testing"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

func TestAnUploadNeverLandsUnderneathAVolume(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("tree/out", 0o755); err != nil {
		t.Fatal(err)
	}
	job := &wire.Job{ID: "j-3", DeviceID: "box:gpu0", Directory: "/jobs/3", VolumeSubdir: "a-2/j-3", Volumes: model.Volumes{
		{Path: "out", Dir: "vol", Mode: model.VolumeOutputs},
		{Path: "../cache", Dir: "/cache"},
		{Path: "data", Dir: "/nfs", Mode: model.VolumeReadOnly},
	}}
	for _, c := range []struct{ cwd, from, to, want string }{
		{"", "x", "out", "~/vol/a-2/j-3/"},
		{"", "x", "./out//d/", "~/vol/a-2/j-3/d/"},
		{"", "x", "/jobs/3/out/y", "~/vol/a-2/j-3/y"},
		{"src", "x", "../out/y", "~/vol/a-2/j-3/y"},
		{"out", "x", "", "~/vol/a-2/j-3/"},
		{"", "x", "../cache/y", "/cache/y"},
		{"", "x", "output", "output"},
		{"", "tree", ".", "."},
		{"", "x", "data/", "rc cp x box:/nfs/"},
		{"", "tree/", "", "rc cp tree/out/ j-3:out"},
		{"src", "tree/out", "..", "rc cp tree/out/ j-3:../out"},
	} {
		job.Cwd = c.cwd
		got, err := redirectUpload(job, "box", client.CopyOptions{Push: true, From: c.from, To: c.to})
		if err != nil {
			_, got, _ = strings.Cut(err.Error(), ": ")
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
