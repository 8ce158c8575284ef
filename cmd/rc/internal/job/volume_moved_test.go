package job

import (
	"testing"

	"rcd/model"
)

func TestOnlyARelocatedDefaultVolumeHasMoved(t *testing.T) {
	parse := func(text string) model.Volume {
		v, err := model.ParseVolume(text)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	const submitted = "out=box:{user}/out"
	for name, c := range map[string]struct {
		used, current string
		want          bool
	}{
		"unchanged":         {"out=box:ann/out", submitted, false},
		"another host":      {"out=box:ann/out", "out=far:{user}/out", true},
		"another directory": {"out=box:ann/out", "out=/nfs/out", true},
		"array member":      {"out=box:ann/out/a-1/j-2", "out=far:{user}/out", true},
		"additional host":   {"out=box:ann/out", "out=box,far:{user}/out", false},
		"removed":           {"out=box:ann/out", "data=far:data", false},
		"set by a flag":     {"out=box:trial", "out=far:{user}/out", false},
	} {
		if got := hasMoved(parse(c.used), "ann", []string{submitted}, model.Volumes{parse(c.current)}); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
