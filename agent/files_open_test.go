package agent

import (
	"testing"

	"rcd/agent/shim"
	"rcd/model"
)

func TestOnlyOpenFilesInManagedVolumesCountAsVolumes(t *testing.T) {
	spec := shim.Spec{Home: "/home/ann", Directory: "/data/files/j-7", Project: &shim.Project{Mirror: model.Mirror{Path: "/src/yolo"}}}
	spec.Volumes = model.Volumes{
		{Path: "runs", Dir: "/home/ann/rc-volumes/ann/yolo/runs"},
		{Path: "/scratch", Dir: "/home/ann/rc-volumes/ann/yolo/scratch"},
		{Path: "shared", Dir: "/mnt/shared"},
	}
	paths := newJobPaths(spec, []string{"/data/files"})
	for path, want := range map[string]struct{ outside, inVolume bool }{
		"/data/files/j-7/log":      {},
		"/src/yolo/runs.log":       {},
		"/data/files/j-7/runs/big": {outside: true, inVolume: true},
		"/src/yolo/runs/big":       {outside: true, inVolume: true},
		"/scratch/big":             {outside: true, inVolume: true},
		"/src/yolo/shared/big":     {outside: true},
		"/tmp/big":                 {outside: true},
	} {
		if outside, inVolume := paths.locate(path); outside != want.outside || inVolume != want.inVolume {
			t.Errorf("%s: got outside %v and inVolume %v, want %+v", path, outside, inVolume, want)
		}
	}
}
