package mirror

import (
	"errors"
	"math"
	"strings"
	"testing"

	"rcd/internal/files/worktree"
)

// fetchedSweep writes one result of an array into dir, and records it as a fetch would.
func (p sandbox) fetchedSweep(dir string, by Job) {
	name := dir + "/j-1/w"
	p.sh("put " + name + " " + strings.Repeat("w", 100))
	p.check(worktree.MarkFetched(dir))
	p.update(func(r *Record) {
		contents, err := ContentsOf(r.root, name, math.MaxInt64)
		p.check(err)
		r.Add(name, by, contents)
	})
}

// refusal returns the commands that a submission with a size limit is refused with.
func (p sandbox) refusal(limit int64) (commands []string) {
	p.Helper()
	p.update(func(r *Record) {
		_, err := (&Outgoing{Limit: func() int64 { return limit }}).List(p.Context(), r)
		refusal, ok := errors.AsType[*Refusal](err)
		if !ok {
			p.Fatalf("got %v, want a refusal", err)
		}
		for _, way := range refusal.Ways {
			commands = append(commands, way.Command())
		}
	})
	return commands
}

func TestOneLineLeavesOutAllSweepsAndAnotherSendsOneAgain(t *testing.T) {
	p := newSandbox(t)
	p.sh("put a-list/notes mine; put exp/config mine")
	p.fetchedSweep("a-9", Job{"a-9", 1})
	p.fetchedSweep("exp/a-3", Job{"a-3", 2})
	p.fetchedSweep("a-10", Job{"a-10", 3})
	p.sends("a-10/j-1/w a-9/j-1/w a-list/notes? exp/a-3/j-1/w exp/config?")
	commands := p.refusal(250)
	if len(commands) != 2 {
		t.Fatalf("got %q, want only the two commands for sweeps", commands)
	}
	p.sh(commands[0])
	p.fetchedSweep("a-20", Job{"a-20", 4})
	p.sends("a-list/notes? exp/config?")
	p.sh(commands[1])
	p.sends("a-10/.rc-fetched? a-10/j-1/w a-list/notes? exp/config?")
}

func TestAJobDoesNotReceiveAPartlyFetchedSweep(t *testing.T) {
	p := newSandbox(t)
	sweep := Job{"a-1", 1}
	p.fetchedSweep("a-1", sweep)
	p.update(func(r *Record) { p.check(r.Await(sweep, "a-1", []string{"a-1/j-2/w"})) })
	commands := p.refusal(1 << 20)
	if len(commands) != 3 || commands[0] != "rc fetch a-1" {
		t.Fatalf("got %q, want a fetch and the two commands for sweeps", commands)
	}
	p.sh(commands[1])
	p.sends("")
}
