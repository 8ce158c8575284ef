package relay

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func TestConduitKeepsTheOrder(t *testing.T) {
	for _, window := range []int{1, 500, DefaultWindow} {
		synctest.Test(t, func(t *testing.T) {
			recorded := newTape(rand.New(rand.NewPCG(21, uint64(window))), 2000)
			c := NewConduit(window)
			go func() {
				source := recorded.open(0)
				for {
					r, err := source.Next(t.Context())
					if err != nil || c.Take(t.Context(), r) != nil {
						t.Error("the writer failed")
						return
					}
					if _, isEnd := r.(End); isEnd {
						return
					}
				}
			}()
			sink := &deck{}
			for {
				r, err := c.Next(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				_ = sink.Take(t.Context(), r)
				if _, isEnd := r.(End); isEnd {
					break
				}
			}
			sink.check(t, recorded, 0)
			if c.held != 0 || len(c.queue) != 0 {
				t.Errorf("size %d with %d records in an empty conduit", c.held, len(c.queue))
			}
		})
	}
}

func TestConduitSizeIsLimitedByItsWindow(t *testing.T) {
	for name, piece := range map[string]func(i int64) Record{
		"data": func(i int64) Record { return Data{Offset: i * 100, Stream: 1, Bytes: make([]byte, 100)} },
		"gaps": func(i int64) Record { return Gap{From: i * 100, To: i*100 + 100} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const window = 10_000
				c := NewConduit(window)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				i := int64(0)
				for ; c.Take(ctx, piece(i)) == nil; i++ {
				}
				if c.held > window || c.held < window/2 {
					t.Errorf("holds %d of a window of %d", c.held, window)
				}
				// The last record did not fit and was not taken, so it is the next one.
				drained := int64(0)
				for drained < i*100 {
					r, err := c.Next(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					_, drained = r.span()
				}
				if err := c.Take(t.Context(), piece(i)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestConduitFailsOnlyOnceItIsEmpty(t *testing.T) {
	first := errors.New("first")
	c := NewConduit(0)
	_ = c.Take(t.Context(), line(0, 1, "kept"))
	c.Fail(first)
	c.Fail(errors.New("second"))
	if r, err := c.Next(t.Context()); err != nil || string(r.(Data).Bytes) != "kept" {
		t.Fatalf("%v, %v", r, err)
	}
	if _, err := c.Next(t.Context()); err != first {
		t.Fatal(err)
	}
}

func TestConduitStopsWaitingWhenItsContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gone := errors.New("gone")
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(gone) })
		c := NewConduit(0)
		if _, err := c.Next(ctx); err != gone {
			t.Error(err)
		}
	})
}

func TestConduitCopiesItsRecords(t *testing.T) {
	c := NewConduit(0)
	text := []byte("original")
	_ = c.Take(t.Context(), Data{Stream: 1, Bytes: text})
	copy(text, "scribble")
	r, err := c.Next(t.Context())
	if err != nil || string(r.(Data).Bytes) != "original" {
		t.Fatalf("%s, %v", r.(Data).Bytes, err)
	}
}

func TestConduitReusesMemoryOnlyAfterTheNextRead(t *testing.T) {
	c, ctx := NewConduit(0), t.Context()
	data := func(i int) Data {
		return Data{Offset: int64(i) * coalesceBytes, Stream: 1, Bytes: bytes.Repeat([]byte{byte(i)}, coalesceBytes)}
	}
	_ = c.Take(ctx, data(0))
	buffers := map[*byte]bool{}
	for i := range 20 {
		r, err := c.Next(ctx)
		_ = c.Take(ctx, data(i+1))
		if err != nil || !bytes.Equal(r.(Data).Bytes, data(i).Bytes) {
			t.Fatalf("record %d has changed while it was in use (%v)", i, err)
		}
		buffers[&r.(Data).Bytes[0]] = true
	}
	if len(buffers) > 2 {
		t.Errorf("%d buffers for two records at a time", len(buffers))
	}
}
