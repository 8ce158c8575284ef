package workdir

import (
	"context"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestNoDirectoryIsMadeIfAWantedPathBringsNothing(t *testing.T) {
	for _, host := range []string{"", "another"} {
		source, h := newHost(t, 1000), newHost(t, 1000)
		if host == "" {
			source = h
		}
		source.shell(source.submit(1, "true"), "mkdir -p out/ckpt out/empty; echo 1 > out/ckpt/w; echo 1 > out/log")
		next := h.bundle(9, "a", 1)
		next.ReadServed, next.Progress = source.ServePart, func(wire.Fetch) {}
		prepare := func(path string) (model.Prepared, error) {
			next.Wanted = nil
			for job := range uint64(model.MaxMissingPaths + 1) { // sources without results must not hide the path
				next.Wanted = append(next.Wanted, model.SourcePath{Job: 2 + job, Path: "."})
			}
			next.Wanted = append(next.Wanted, model.SourcePath{Job: 1, Path: "out/log"}, model.SourcePath{Job: 1, Path: path})
			next.Layers = func(context.Context) (wire.Layers, error) {
				return wire.Layers{Layers: []model.Layer{{From: "j-1", Only: []string{"out/log", path}, Parts: []model.LayerPart{{Directory: 1, Host: host}}}}}, nil
			}
			return h.Prepare(t.Context(), next)
		}
		for _, path := range []string{"out/chkpt", "out/ck", "out/empty"} {
			if _, err := prepare(path); !errors.As(err, new(*MissingPathError)) || strings.Contains(err.Error(), path) {
				t.Errorf("%s from host %q: got %v, want a MissingPathError without the path", path, host, err)
			}
			if _, err := os.Lstat(h.Path(next.Job)); err == nil {
				t.Fatalf("%s from host %q: the next attempt could reuse the directory", path, host)
			}
		}
		prepared, err := prepare("out/ckpt")
		h.must(err)
		want := &model.MissingPaths{More: 1, First: []model.MissingPath{{Index: 0}, {Index: 1}, {Index: 2}, {Index: 3}}}
		if !reflect.DeepEqual(prepared.Missing, want) {
			t.Errorf("from host %q: got %+v, want %+v", host, prepared.Missing, want)
		}
		h.shell(next.Job, "test -f out/log && test -f out/ckpt/w")
	}
}
