package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// sentRequests is a pipeline that records the requests.
type sentRequests struct {
	raft.AppendPipeline
	all []*raft.AppendEntriesRequest
}

func (s *sentRequests) AppendEntries(args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	s.all = append(s.all, args)
	return nil, nil
}

func (*sentRequests) Consumer() <-chan raft.AppendFuture { return nil }
func (*sentRequests) Close() error                       { return nil }

// TestAnIdleLeaderRepeatsNothing: raft sends the same request every 10 to 20 ms. A new commit index and a new entry are
// not delayed.
func TestAnIdleLeaderRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner, appended := &sentRequests{}, newAppended()
		p := newPipeline(inner, &transport{appended: appended, early: newEarly(nil), machine: &machine{index: 1000}})
		defer p.Close()
		call := func(last, commit uint64) (took time.Duration) {
			time.Sleep(commitTimeout)
			begun := time.Now()
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: last, LeaderCommitIndex: commit}, nil); err != nil {
				t.Fatal(err)
			}
			return time.Since(begun)
		}
		appended.set(7)
		for begun := time.Now(); time.Since(begun) < 10*time.Second; {
			call(7, 7)
		}
		if n := len(inner.all); n < 8 || n > 11 {
			t.Errorf("%d requests in 10 s", n)
		}
		go func() {
			time.Sleep(20 * time.Millisecond)
			appended.set(8)
		}()
		if took := call(7, 7); took > 20*time.Millisecond {
			t.Errorf("a new entry waited for %v", took-20*time.Millisecond)
		}
		if took := call(7, 7); took != 0 {
			t.Errorf("an entry that was stored before the call waited for %v", took)
		}
		if took := call(8, 7); took != 0 {
			t.Errorf("the commit index of an entry waited for %v", took)
		}
		inner.all = nil
		call(8, 8)
		if n := len(inner.all); n != 1 || inner.all[0].LeaderCommitIndex != 8 {
			t.Errorf("%d requests after a new commit index", n)
		}
		go func() {
			time.Sleep(20 * time.Millisecond)
			appended.transfers.Add(1)
			appended.wake()
		}()
		if took := call(8, 8); took > 20*time.Millisecond {
			t.Errorf("a transfer of leadership waited for %v", took-20*time.Millisecond)
		}
		if took := call(8, 8); took != 0 {
			t.Errorf("during a transfer of leadership, a request waited for %v", took)
		}
	})
}
