package workdir

import (
	"context"
	"reflect"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestAHostFindsTheNearestPathInADirectoryThatItReadsNarrowed(t *testing.T) {
	paths := []string{"out/chkpt", "out/log", "out/checkpoint", "ckpt", "zzz", "out/empty"}
	want := &model.MissingPaths{More: 1, First: []model.MissingPath{
		{Index: 0, Nearest: "out/ckpt"}, {Index: 2, Nearest: "out/ckpt"}, {Index: 3, Nearest: "out/ckpt"}, {Index: 4},
	}}
	for _, host := range []string{"", "another"} {
		source, h := newHost(t, 1000), newHost(t, 1000)
		if host == "" {
			source = h
		}
		source.shell(source.submit(1, "true"), "mkdir -p out/ckpt out/empty; echo 1 > out/ckpt/w; echo 1 > out/log")
		next := h.bundle(2, "a", 1)
		for _, path := range paths {
			next.Wanted = append(next.Wanted, model.SourcePath{Job: 1, Path: path})
		}
		next.ReadServed, next.Progress = source.ServePart, func(wire.Fetch) {}
		next.Layers = func(context.Context) (wire.Layers, error) {
			return wire.Layers{Layers: []model.Layer{{From: "j-1", Only: paths, Parts: []model.LayerPart{{Directory: 1, Host: host}}}}}, nil
		}
		prepared, err := h.Prepare(t.Context(), next)
		h.must(err)
		if !reflect.DeepEqual(prepared.Missing, want) {
			t.Errorf("from host %q: got %+v, want %+v", host, prepared.Missing, want)
		}
		h.shell(next.Job, "test -f out/log && test ! -e out/ckpt")
	}
}
