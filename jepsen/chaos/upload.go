package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/jepsen/e2e"
	"rcd/jepsen/history"
	"rcd/wire"
)

const (
	// uploadObjects is enough for the leader to forward an upload while it arrives. The objects are small, because
	// the disks are.
	uploadObjects = 32
	uploadObject  = 8 << 10
	// uploader is the number of the client that uploads during faults, above those of the tasks.
	uploader = 99
)

// newUpload returns a bundle with one file that no controller has, and the checksum of that file.
func newUpload(mark string) (manifest []byte, objects map[[32]byte][]byte, sum string) {
	var m bundle.Manifest
	objects = map[[32]byte][]byte{}
	add := func(object []byte) bundle.Ref {
		objects[bundle.SumOf(object)] = object
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	var file []byte
	for i := range uploadObjects {
		object := bytes.Repeat(fmt.Appendf(nil, "%s %d\n", mark, i), uploadObject)[:uploadObject]
		m.Data = append(m.Data, add(object))
		file = slices.Concat(file, object)
	}
	entry := bundle.Entry{Path: []byte("model"), Type: bundle.File, Mode: 0o644, Size: int64(len(file))}
	m.Lists = append(m.Lists, add(bundle.EncodeList([]bundle.Entry{entry})))
	return m.Encode(), objects, fmt.Sprintf("%x", sha256.Sum256(file))
}

// beginUpload returns when a client has sent half of the files of a job. The client continues when resume is
// called, and then runs the job. So a fault that begins in between always meets an upload.
func (l *load) beginUpload(number int) (resume func()) {
	u := &user{number: uploader, round: number, rand: rand.New(rand.NewPCG(l.h.Seed, uint64(number)))}
	manifest, objects, sum := newUpload(u.mark())
	half, resumed := make(chan struct{}), make(chan struct{})
	reachHalf := sync.OnceFunc(func() { close(half) })
	var read atomic.Int64
	source := client.BundleSource{Manifest: manifest, Object: func(sum [32]byte) ([]byte, error) {
		if read.Add(1) > uploadObjects/2 {
			reachHalf()
			select {
			case <-resumed:
			case <-l.ctx.Done():
			}
		}
		return objects[sum], nil
	}}
	l.wait.Go(func() {
		defer reachHalf()
		l.uploadAndRun(u, source, map[string]string{"./model": sum})
	})
	select {
	case <-half:
	case <-time.After(progressLimit):
		l.problem(fmt.Sprintf("half of an upload took more than %v without a fault", progressLimit))
	}
	return func() { close(resumed) }
}

func (l *load) uploadAndRun(u *user, source client.BundleSource, sums map[string]string) {
	var err error
	if u.api, err = l.client(u.rand, e2e.AdminToken); err != nil {
		l.problem(err.Error())
		return
	}
	defer u.api.Close()
	s := history.Submit{Client: u.number, Mark: u.mark(), Kind: history.KindUpload, Call: l.now(), Files: sums}
	o := client.SubmitOptions{Selector: "vram>=1G", Command: l.command(u, 1, 0), Submitter: "ann", RequestID: client.NewRequestID(),
		Env: map[string]string{"SUMS": "1"}}
	submit := func() error {
		stored, err := u.api.StoreBundle(l.ctx, source, client.BundleOptions{Submitter: o.Submitter})
		if err != nil {
			return err
		}
		o.Bundle = &wire.Bundle{ID: stored.ID, Files: 1, Bytes: uploadObjects * uploadObject}
		job, err := u.api.Submit(l.ctx, o)
		if err == nil {
			s.IDs, s.Return = []string{job.ID}, l.now()
		}
		return err
	}
	// As rc does, it stores the files again if a voter has failed between the two steps.
	for err = client.ErrBundleMissing; errors.Is(err, client.ErrBundleMissing) && l.ctx.Err() == nil; {
		err = l.persist(submit)
	}
	l.record(func(h *history.History) { h.Submits = append(h.Submits, s) })
	if err != nil {
		l.unlessEnded("submit of "+s.Mark, err)
		return
	}
	l.ended(u, s.IDs[0])
}
