package workdir

import (
	"context"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
)

func TestACopyReadsTheResultsFromItsPipe(t *testing.T) {
	h := newHost(t, 1000)
	j := h.submit(1, "touch main.py")
	h.Describe(j, "ann", []string{"out", "main.py"}, "")
	h.shell(j, "mkdir out; touch out/model scratch")
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel() // ends the wait for the copy that never reads
	var pipes [2]string
	for i := range pipes {
		var err error
		pipes[i], err = h.ResultsPipe(j, uint64(2+i))
		h.must(err)
		serving.Go(func() { h.ServeResults(ctx, j.Number, uint64(2+i), time.Hour) })
	}
	in, err := os.Open(pipes[0])
	h.must(err)
	defer func() { _ = in.Close() }()
	var got []string
	kept, err := resultlist.Read(in, func(e bundle.Entry) { got = append(got, string(e.Path)) })
	if want := []string{"out", "out/model"}; err != nil || kept != time.Hour || !slices.Equal(got, want) {
		t.Errorf("read %q, kept %s, error %v; want %q", got, kept, err, want)
	}
	if !h.isLeftover(pipes[1]) {
		t.Error("the pipe of a copy that has ended would stay")
	}
}
