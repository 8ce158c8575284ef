package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
	"rcd/model"
)

// fakeLog keeps entries until the test completes them.
type fakeLog struct {
	entries chan *fakeFuture
	index   uint64
}

type fakeFuture struct {
	entry    command.Entry
	index    uint64
	answered chan struct{}
	err      error
	response any
}

func newFakeLog() *fakeLog { return &fakeLog{entries: make(chan *fakeFuture, 100)} }

func (l *fakeLog) apply(data []byte) raft.ApplyFuture {
	entry, err := command.DecodeEntry(data)
	if err != nil {
		panic(err)
	}
	l.index++
	f := &fakeFuture{entry: entry, index: l.index, answered: make(chan struct{})}
	l.entries <- f
	return f
}

func (f *fakeFuture) Error() error  { <-f.answered; return f.err }
func (f *fakeFuture) Response() any { return f.response }
func (f *fakeFuture) Index() uint64 { return f.index }

// accept returns the text of every command as its result.
func (f *fakeFuture) accept(term uint64) {
	a := applied{term: term}
	for _, cmd := range f.entry.Commands {
		a.results = append(a.results, command.Result{Message: string(cmd)})
	}
	f.response = a
	close(f.answered)
}

func (f *fakeFuture) fail(err error) {
	f.err = err
	close(f.answered)
}

const testTerm = 7

func newTestCombiner(l log) *combiner {
	stamp := int64(1000)
	return newCombiner(context.Background(), testTerm, func() int64 { stamp++; return stamp }, l)
}

type got struct {
	result command.Result
	index  uint64
	err    error
}

func proposeAsync(ctx context.Context, c *combiner, cmd []byte) <-chan got {
	out := make(chan got, 1)
	go func() {
		result, index, err := c.propose(ctx, cmd)
		out <- got{result, index, err}
	}()
	return out
}

func TestCombinerBatchesQueuedCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		c := newTestCombiner(l)
		var answers []<-chan got
		ask := func(text string) {
			answers = append(answers, proposeAsync(t.Context(), c, []byte(text)))
			synctest.Wait()
		}
		ask("0") // a single command does not wait
		for i := 1; i < 10; i++ {
			ask(fmt.Sprint(i)) // these wait together
		}
		if len(l.entries) != 1 {
			t.Fatalf("%d entries in flight", len(l.entries))
		}
		first := <-l.entries
		first.accept(testTerm)
		synctest.Wait()
		second := <-l.entries
		if n := len(second.entry.Commands); n != 9 {
			t.Errorf("the second entry has %d commands", n)
		}
		if second.entry.Term != testTerm || second.entry.Stamp <= first.entry.Stamp {
			t.Errorf("entry of term %d, stamps %d then %d", second.entry.Term, first.entry.Stamp, second.entry.Stamp)
		}
		second.accept(testTerm)
		for i, a := range answers {
			wantIndex := uint64(min(i, 1) + 1)
			if g := <-a; g.err != nil || g.result.Message != fmt.Sprint(i) || g.index != wantIndex {
				t.Errorf("command %d: %+v, want index %d", i, g, wantIndex)
			}
		}
		c.close()
		c.wait.Wait()
	})
}

func TestReportsOfStartsWaitBrieflyForAnotherCommand(t *testing.T) {
	start, err := command.Encode(command.Request{}, &command.JobStart{})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name          string
		later         [][]byte // proposed a millisecond after the first start
		sent, stamped time.Duration
	}{
		{"alone", nil, startLinger, 0},
		{"with another start", [][]byte{start}, startLinger, 0},
		{"with another command", [][]byte{[]byte("other")}, time.Millisecond, time.Millisecond},
		{"with many starts", slices.Repeat([][]byte{start}, maxLingering), time.Millisecond, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, began := newFakeLog(), time.Now()
				c := newCombiner(t.Context(), testTerm, func() int64 { return time.Now().UnixNano() }, l)
				first := proposeAsync(t.Context(), c, start)
				time.Sleep(time.Millisecond)
				for _, cmd := range test.later {
					proposeAsync(t.Context(), c, cmd)
				}
				f := <-l.entries
				sent, stamped := time.Since(began), time.Unix(0, f.entry.Stamp).Sub(began)
				if n := len(f.entry.Commands); n != 1+len(test.later) || sent != test.sent || stamped != test.stamped {
					t.Errorf("an entry with %d commands was sent after %v, with the time %v", n, sent, stamped)
				}
				f.accept(testTerm)
				if g := <-first; g.err != nil {
					t.Error(g.err)
				}
				c.close()
				c.wait.Wait()
			})
		})
	}
}

func TestEntriesStayWithinTheirBounds(t *testing.T) {
	for _, test := range []struct {
		name  string
		sizes []int
		want  []int // commands in each entry after the first
	}{
		{"by count", repeat(1, 600), []int{256, 256, 88}},
		{"by bytes", repeat(60<<10, 5), []int{2, 2, 1}},
		{"a large one alone", []int{10, 1 << 20, 10}, []int{1, 1, 1}},
		{"a large one first", []int{1 << 20, 10, 10}, []int{1, 2}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newFakeLog()
				c := newTestCombiner(l)
				for _, size := range append([]int{1}, test.sizes...) {
					proposeAsync(t.Context(), c, make([]byte, size))
					synctest.Wait()
				}
				(<-l.entries).accept(testTerm)
				for i, want := range test.want {
					synctest.Wait()
					f := <-l.entries
					if n := len(f.entry.Commands); n != want {
						t.Errorf("entry %d has %d commands, want %d", i, n, want)
					}
					data, _ := command.EncodeEntry(f.entry.Term, f.entry.Stamp, f.entry.Commands)
					if len(f.entry.Commands) > 1 && len(data) > command.MaxEntryBytes {
						t.Errorf("entry %d has %d bytes", i, len(data))
					}
					f.accept(testTerm)
				}
				synctest.Wait()
				if len(l.entries) != 0 {
					t.Errorf("%d more entries", len(l.entries))
				}
				c.close()
				c.wait.Wait()
			})
		})
	}
}

func repeat(size, n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = size
	}
	return out
}

func TestErrorsTellWhetherTheCommandMayTakeEffect(t *testing.T) {
	for _, test := range []struct {
		err  error
		want error
	}{
		{raft.ErrNotLeader, ErrNotLeader},
		{raft.ErrLeadershipTransferInProgress, ErrNotLeader},
		{raft.ErrEnqueueTimeout, ErrOverloaded},
		{raft.ErrLeadershipLost, ErrOutcomeUnknown},
		{raft.ErrRaftShutdown, ErrOutcomeUnknown},
		{raft.ErrAbortedByRestore, ErrOutcomeUnknown},
		{errors.New("disk full"), ErrOutcomeUnknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newFakeLog()
			c := newTestCombiner(l)
			answer := proposeAsync(t.Context(), c, []byte("x"))
			(<-l.entries).fail(test.err)
			if g := <-answer; g.err != test.want {
				t.Errorf("raft returned %v, the proposer got %v, want %v", test.err, g.err, test.want)
			}
			c.close()
			c.wait.Wait()
		})
	}
}

func TestLostLeadershipRejectsQueuedCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		c := newTestCombiner(l)
		var answers []<-chan got
		for range 4 {
			answers = append(answers, proposeAsync(t.Context(), c, []byte("x")))
			synctest.Wait()
		}
		c.close()
		for _, a := range answers[1:] {
			if g := <-a; g.err != ErrNotLeader {
				t.Errorf("queued: %v", g.err)
			}
		}
		(<-l.entries).fail(raft.ErrLeadershipLost)
		if g := <-answers[0]; g.err != ErrOutcomeUnknown {
			t.Errorf("in flight: %v", g.err)
		}
		if g := <-proposeAsync(t.Context(), c, []byte("late")); g.err != ErrNotLeader {
			t.Errorf("after the close: %v", g.err)
		}
		c.wait.Wait()
	})
}

func TestEntryLoggedInAnotherTermHadNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		c := newTestCombiner(l)
		answer := proposeAsync(t.Context(), c, []byte("x"))
		(<-l.entries).accept(testTerm + 2) // leadership was lost and regained in between
		if g := <-answer; g.err != ErrNotLeader {
			t.Errorf("got %v", g.err)
		}
		c.close()
		c.wait.Wait()
	})
}

func TestATimeoutTellsWhetherTheCommandMayBeLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		c := newTestCombiner(l)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var answers []<-chan got
		for _, text := range []string{"in flight", "queued"} {
			answers = append(answers, proposeAsync(ctx, c, []byte(text)))
			synctest.Wait()
		}
		if g := <-answers[0]; !errors.Is(g.err, ErrOutcomeUnknown) || !errors.Is(g.err, context.DeadlineExceeded) {
			t.Errorf("in flight: %v", g.err)
		}
		if g := <-answers[1]; !errors.Is(g.err, ErrOverloaded) || !errors.Is(g.err, context.DeadlineExceeded) {
			t.Errorf("queued: %v", g.err)
		}
		(<-l.entries).accept(testTerm)
		synctest.Wait()
		if len(l.entries) != 0 {
			t.Errorf("a withdrawn command was logged: %q", (<-l.entries).entry.Commands)
		}
		c.close()
		c.wait.Wait()
	})
}

func TestQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		c := newTestCombiner(l)
		proposeAsync(t.Context(), c, []byte("x"))
		synctest.Wait()
		for range maxQueued {
			proposeAsync(t.Context(), c, []byte("x"))
		}
		synctest.Wait()
		if g := <-proposeAsync(t.Context(), c, []byte("x")); g.err != ErrOverloaded {
			t.Errorf("above the limit: %v", g.err)
		}
		c.close()
		(<-l.entries).accept(testTerm)
		c.wait.Wait()
	})
}

// TestSubmitsLeaveRoomInTheQueue: many submits must not block a kill, an operator or the reports of
// agents.
func TestSubmitsLeaveRoomInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		c := newTestCombiner(l)
		job := model.JobSpec{Submitter: "ann", Pinned: "box:gpu0", Command: []string{strings.Repeat("x", 1000<<10)}}
		submit, err := command.Encode(command.Request{}, &command.JobEnqueue{Jobs: []model.JobSpec{job}})
		if err != nil {
			t.Fatal(err)
		}
		kill, err := command.Encode(command.Request{}, &command.JobKill{Job: 1, By: "ann"})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 * maxQueuedBytes / len(submit) {
			proposeAsync(t.Context(), c, submit)
			synctest.Wait()
		}
		if g := <-proposeAsync(t.Context(), c, submit); g.err != ErrOverloaded {
			t.Errorf("a submit above the share of submits: %v", g.err)
		}
		killed := proposeAsync(t.Context(), c, kill)
		synctest.Wait()
		select {
		case g := <-killed:
			t.Errorf("a kill behind the submits: %v", g.err)
		default:
		}
		c.close()
		(<-l.entries).accept(testTerm)
		c.wait.Wait()
	})
}

func TestQueueIsBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		c := newTestCombiner(l)
		large := make([]byte, command.MaxCommandBytes)
		for range 1 + maxQueuedBytes/len(large) {
			proposeAsync(t.Context(), c, large)
			synctest.Wait()
		}
		if g := <-proposeAsync(t.Context(), c, []byte("x")); g.err != ErrOverloaded {
			t.Errorf("above the limit: %v", g.err)
		}
		c.close()
		(<-l.entries).accept(testTerm)
		c.wait.Wait()
	})
}
