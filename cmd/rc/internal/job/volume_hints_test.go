package job

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestAMountIsBlamedOnlyForErrorsAboutItsPaths(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "out/checkpoint-7"), 0o755); err != nil {
		t.Fatal(err)
	}
	j := &wire.Job{Directory: "/jobs/3", Cwd: "src", VolumeSubdir: "a-2/j-3", Mirror: &model.Mirror{Path: "/home/ann/yolo"}, Volumes: model.Volumes{
		{Path: "out", Mode: model.VolumeOutputs}, {Path: "data", Mode: model.VolumeReadOnly}, {Path: "cache"},
	}}
	for line, want := range map[string]string{
		"OSError: [Errno 30] Read-only file system: '/home/ann/yolo/data/train/tmp a'": "data",
		"touch: cannot touch '../data/x': Read-only file system":                       "data",
		"sh: 1: cannot create /jobs/3/data/x: Read-only file system":                   "data",
		"Error: Read-only file system (os error 30)":                                   "data",
		"mkdir: cannot create directory '/usr/x': Read-only file system":               "",
		"cat: ../data/x: No such file or directory":                                    "",
		"cat: ../out/checkpoint-9/tag: No such file or directory":                      "out",
		"OSError: Incorrect path_or_model_id: '../out/checkpoint-7'.":                  "out",
		"ValueError: cannot encode the plot for ../out/loss.png":                       "",
		"cat: ../cache/x: No such file or directory":                                   "",
		"cat: out/x: No such file or directory":                                        "",
	} {
		written, _ := writtenReadOnly(j, []string{line})
		missed, _ := missedOutputs(j, root, []string{line})
		if got := cmp.Or(written.Path, missed.Path); got != want {
			t.Errorf("%s: blamed volume %q, want %q", line, got, want)
		}
	}
}
