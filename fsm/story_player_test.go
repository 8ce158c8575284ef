package fsm

import (
	"errors"
	"fmt"
	"strings"

	"rcd/fsm/command"
)

// player runs a story against a machine. It takes the place of Raft, the combiner and the agents.
type player struct {
	m       *Machine
	level   uint32 // to which the first leader raises the cluster
	index   uint64
	term    uint64 // of Raft
	stamp   int64  // Unix ns, clock of the leader
	passed  int64  // ms since the story began
	began   int64  // stamp at which the current epoch began
	hosts   map[string]*storyHost
	entries []playedEntry
}

// storyHost is the state of a host and its agent.
type storyHost struct {
	machine       int
	boot, process int
	begun         map[string]uint64 // highest lease that it has started, by device name
}

func (h *storyHost) instance() string { return fmt.Sprint("process-", h.process) }

// playedEntry is an entry with the digest after it. A poisoned entry breaks an invariant.
type playedEntry struct {
	logged
	poisoned bool
	digest   Digest
}

// stepCommand is a command of a step.
type stepCommand struct {
	request, also command.Request
	body          any
}

// lineError is an error with its line in a step.
type lineError struct {
	offset int
	err    error
}

func (e *lineError) Error() string { return e.err.Error() }
func (e *lineError) Unwrap() error { return e.err }

func newPlayer() *player {
	p := &player{level: featureLevel, stamp: startOfTime * nsPerMS, hosts: map[string]*storyHost{}}
	p.m = p.newMachine()
	return p
}

func (p *player) newMachine() *Machine {
	m := New(Options{PanicOnInvariant: true})
	m.afterEntry = assertSettled
	return m
}

// step runs the lines of a step and returns their output.
func (p *player) step(lines []string) (string, error) {
	how := manner{believed: p.term}
	var commands []stepCommand
	for i, line := range lines {
		output, a, err := p.line(line, i == 0, &how)
		if err != nil {
			return "", &lineError{i, err}
		}
		if a == nil && len(lines) > 1 {
			return "", &lineError{i, errors.New("only commands can share a step")}
		}
		if a == nil {
			return output, nil
		}
		commands = append(commands, *a)
	}
	return p.propose(how, commands)
}

// manner is how an entry is proposed.
type manner struct {
	believed uint64 // the term of the proposer
	poisoned bool
}

// line parses a line. It returns a command, or runs a verb without one and returns the output.
func (p *player) line(line string, first bool, how *manner) (string, *stepCommand, error) {
	w, err := readWords(line)
	if err != nil {
		return "", nil, err
	}
	if err := w.manner(first, how); err != nil {
		return "", nil, err
	}
	name := w.next()
	if act, ok := storyActs[name]; ok {
		output, err := act(p, w)
		return output, nil, errors.Join(err, w.end())
	}
	verb, ok := storyCommands[name]
	if !ok {
		return "", nil, fmt.Errorf("unknown verb %q", name)
	}
	a, err := verb(p, w)
	return "", &a, errors.Join(err, w.end())
}

// manner parses the words before a verb, which change how the entry is proposed.
func (w *words) manner(first bool, how *manner) error {
	for w.peek() == "as-term" || w.peek() == "poisoned" {
		if !first {
			return errors.New("as-term and poisoned must be in the first line of a step")
		}
		if w.next() == "poisoned" {
			how.poisoned = true
			continue
		}
		n, err := w.number()
		if err != nil {
			return err
		}
		how.believed = uint64(n)
	}
	return nil
}

// propose applies an entry and describes its effects.
func (p *player) propose(how manner, commands []stepCommand) (string, error) {
	before := p.m.View()
	results, events, err := p.apply(how, commands)
	if err != nil {
		return "", err
	}
	if err := p.lawTen(how, before, results); err != nil {
		return "", err
	}
	return describeEntry(commands, results, events, before, p.m.View()), nil
}

// raiseNewCluster applies the entry with which the leader of a new cluster raises the feature
// level. Stories do not show it, so that they stay the same when a release adds a level.
func (p *player) raiseNewCluster() error {
	var commands []stepCommand
	for _, body := range upgradeTo(p.m.View(), p.level) {
		commands = append(commands, stepCommand{body: body})
	}
	if _, _, err := p.apply(manner{believed: p.term}, commands); err != nil {
		return err
	}
	if got := p.m.View().FeatureLevel(); got != p.level {
		return fmt.Errorf("the cluster begins at feature level %d, want %d", got, p.level)
	}
	return nil
}

func (p *player) apply(how manner, commands []stepCommand) ([]command.Result, []command.Event, error) {
	raw := make([][]byte, len(commands))
	for i, a := range commands {
		var err error
		raw[i], err = command.Command{Request: a.request, Also: a.also, Body: a.body}.Encode()
		if err != nil {
			return nil, nil, err
		}
	}
	data, err := command.EncodeEntry(how.believed, p.stamp, raw)
	if err != nil {
		return nil, nil, err
	}
	p.index++
	e := playedEntry{logged: logged{p.index, p.term, data}, poisoned: how.poisoned}
	results, events, err := e.results(p.m)
	if err != nil {
		return nil, nil, err
	}
	e.digest = p.m.Digest()
	p.entries = append(p.entries, e)
	return results, events, errors.Join(p.m.Check(), p.m.CheckEntry())
}

func (e *playedEntry) applyTo(m *Machine) error {
	_, _, err := e.results(m)
	return err
}

func (e *playedEntry) results(m *Machine) ([]command.Result, []command.Event, error) {
	if e.poisoned {
		m.options.PanicOnInvariant = false
		m.afterCommands = func(*txn) { broken("invariant of this story") }
		defer func() { m.options.PanicOnInvariant, m.afterCommands = true, nil }()
	}
	return m.Apply(e.index, e.term, e.data)
}

// lawTen verifies law 10: an entry whose commands were all rejected has changed no row and, if it
// does not belong to the epoch, no clock either.
func (p *player) lawTen(how manner, before *View, results []command.Result) error {
	for _, r := range results {
		if r.Code != command.OK && r.Message == "" {
			return fmt.Errorf("rejected as %s without a message", r.Code)
		}
		if r.Code == command.OK || r.Code == command.NotPlaced || r.Code == command.AlreadyEnded {
			return nil
		}
	}
	after := p.m.View()
	stale := how.believed != p.term || p.term != before.Term() || how.poisoned
	if rowsOnly(before) != rowsOnly(after) || (stale && before.Digest() != after.Digest()) {
		return errors.New("a rejected entry has changed the state")
	}
	return nil
}

// host returns the state of a host.
func (p *player) host(name string) (*storyHost, error) {
	h := p.hosts[name]
	if h == nil {
		return nil, fmt.Errorf("unknown host %q", name)
	}
	return h, nil
}

// sinceEpochMS returns the age of the epoch by the clock of the leader.
func (p *player) sinceEpochMS() int64 { return (p.stamp - p.began) / nsPerMS }

// section indents the lines of one kind.
func section(name string, lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&b, "%-7s %s\n", name, line)
	}
	return b.String()
}
