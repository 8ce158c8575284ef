package facts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/agent/probe"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

const (
	// awaitTimeout limits how long the registration waits for the first result of every source.
	awaitTimeout = time.Second
	// sourceTimeout limits how long a source that hangs delays the labels of the others.
	sourceTimeout = 10 * time.Second
	// maxLabels limits the labels of one device, like the default of the lease table, which would
	// reject all of them.
	maxLabels = 256
)

// Store contains the published facts: the labels of all sources, rounded, and the usage sheets.
type Store struct {
	devices []string
	parts   []part // see Divide
	log     *slog.Logger
	changed func()        // there are new facts to publish
	ready   chan struct{} // closed once there are labels
	sheets  func() string // the directory of the usage sheets, as it is now; nil: none are read

	mu      sync.Mutex // guards what follows
	sources []*sourceState
	labels  map[string]map[string]string // as published, by device; nil before there are any
	lists   map[string][]model.KV        // labels, sorted by key
	bodies  map[string]string            // sheets by device, "" is the host; missing: not readable
	noticed map[string]string            // the last logged notice about each sheet
	pinned  map[string]Labels            // see Pin
	excess  bool                         // a device has more labels than are published
}

// sourceState is the last result of a source.
type sourceState struct {
	Source
	labels   Labels
	reported bool
	failing  bool
}

// New returns a store. changed is called, with a lock held, when there are new facts. sheets
// returns the directory of the usage sheets; nil: there are none. If two sources have the same key,
// the later source has priority.
func New(devices []string, sources []Source, sheets func() string, log *slog.Logger, changed func()) *Store {
	s := &Store{devices: devices, log: log, changed: changed, ready: make(chan struct{}), sheets: sheets, bodies: map[string]string{}, pinned: map[string]Labels{}}
	for _, source := range sources {
		s.sources = append(s.sources, &sourceState{Source: source, labels: source.Last})
	}
	return s
}

// part is a part of a divided GPU.
type part struct {
	name, card string
	of         int // the number of the GPU's parts
}

// Divide adds the parts of a device, which get its labels. They have no usage sheets of their own.
// It must be called before any other method.
func (s *Store) Divide(card string, parts []string) {
	for _, name := range parts {
		s.parts = append(s.parts, part{name, card, len(parts)})
	}
}

// labeled returns the devices, followed by the parts.
func (s *Store) labeled() []string {
	names := slices.Clone(s.devices)
	for _, p := range s.parts {
		names = append(names, p.name)
	}
	return names
}

// inherited returns the labels of a source that a device gets from its host and, for a part, from
// its GPU. The caller owns the result.
func (s *Store) inherited(source Labels, device string) map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, source[""])
	if i := slices.IndexFunc(s.parts, func(p part) bool { return p.name == device }); i >= 0 {
		maps.Copy(labels, source[s.parts[i].card])
		delete(labels, model.UsedOutsideLabel) // measured for each part
		probe.DivideLabels(labels, s.parts[i].of)
	}
	return labels
}

// Run calls every source and reads the usage sheets until ctx ends.
func (s *Store) Run(ctx context.Context) {
	late := time.AfterFunc(sourceTimeout, s.timeout)
	var wait sync.WaitGroup
	for _, source := range s.sources {
		wait.Go(func() {
			repeat(ctx, source.Every, source.Timeout, source.Stop, source.Detect, func(l Labels, err error) { s.update(source, l, err) })
		})
	}
	if s.sheets != nil {
		wait.Go(func() {
			read := func(context.Context) (sheets, error) { return readSheets(s.sheets(), s.devices), nil }
			repeat(ctx, sheetsEvery, sheetsTimeout, 0, read, s.updateSheets)
		})
	}
	wait.Wait()
	late.Stop()
}

// Await returns once every source has had its first result, or after a second.
func (s *Store) Await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	s.AwaitLabels(ctx)
}

// AwaitLabels returns once labels are published, which is at most 10 seconds after the start of Run.
func (s *Store) AwaitLabels(ctx context.Context) {
	select {
	case <-s.ready:
	case <-ctx.Done():
	}
}

// update stores the result of a source.
func (s *Store) update(source *sourceState, labels Labels, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && !source.failing {
		s.log.Warn("facts of the host not detected; the last ones stay", "source", source.Name, "err", err)
	}
	if source.failing = err != nil; !source.failing {
		source.labels = labels
	}
	source.reported = true
	s.publishIfChanged()
}

// Pin replaces a named group of labels that the host and all devices have, however many the sources return.
// It reports whether they have changed.
func (s *Store) Pin(group string, labels map[string]string) (changed bool) {
	if len(labels) == 0 {
		return s.PinByDevice(group, nil)
	}
	return s.PinByDevice(group, Labels{"": labels})
}

// PinByDevice is Pin for labels that only some devices have.
func (s *Store) PinByDevice(group string, labels Labels) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if maps.EqualFunc(s.pinned[group], labels, maps.Equal[map[string]string, map[string]string]) {
		return false
	}
	s.pinned[group] = labels
	s.publishIfChanged()
	return true
}

// timeout publishes the labels without the sources that have no result yet.
func (s *Store) timeout() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, source := range s.sources {
		if !source.reported {
			s.log.Warn("facts of the host are late; the last ones stay", "source", source.Name)
			source.reported = true
		}
	}
	s.publishIfChanged()
}

// publishIfChanged publishes the labels if they have changed and every source has reported. The caller
// holds mu.
func (s *Store) publishIfChanged() {
	if slices.ContainsFunc(s.sources, func(source *sourceState) bool { return !source.reported }) {
		return
	}
	next := s.merged()
	switch {
	case s.labels == nil:
		close(s.ready)
	case maps.EqualFunc(s.labels, next, maps.Equal[map[string]string, map[string]string]):
		return
	}
	s.labels, s.lists = next, make(map[string][]model.KV, len(next))
	for device, labels := range next {
		s.lists[device] = List(labels)
	}
	s.changed()
}

// merged returns the labels of all sources, rounded relative to the published ones. Beyond
// maxLabels, keys of later sources are omitted.
func (s *Store) merged() map[string]map[string]string {
	all := make(map[string]map[string]string, len(s.devices))
	excess := ""
	for _, device := range slices.Concat([]string{""}, s.labeled()) {
		set := map[string]string{}
		for _, labels := range s.pinned {
			maps.Copy(set, labels[""])
			maps.Copy(set, labels[device])
		}
		for _, source := range s.sources {
			labels := s.inherited(source.labels, device)
			maps.Copy(labels, source.labels[device])
			if _, isSizedPart := set[model.WholeVRAMLabel]; isSizedPart {
				delete(labels, "vram") // a part's limit follows the driver, so a probe must not promise more
			}
			keys := slices.Sorted(maps.Keys(labels))
			if source.rank != nil && len(set)+len(keys) > maxLabels {
				slices.SortStableFunc(keys, func(a, b string) int { return source.rank(device, a) - source.rank(device, b) })
			}
			for _, key := range keys {
				if _, known := set[key]; !known && len(set) == maxLabels {
					excess = device
					continue
				}
				set[key] = labels[key]
			}
		}
		for key, value := range set {
			set[key] = rounded(key, probe.Text(value), s.labels[device][key])
		}
		all[device] = set
	}
	if excess != "" && !s.excess {
		s.log.Warn("a device has too many labels; those of the last probes are omitted", "device", excess, "limit", maxLabels)
	}
	s.excess = excess != ""
	return all
}

// Facts returns all facts: the labels in the order of the devices, and the sheets, that of
// the host first.
func (s *Store) Facts() wire.Facts {
	s.mu.Lock()
	defer s.mu.Unlock()
	var f wire.Facts
	for _, device := range s.labeled() {
		if s.labels != nil {
			f.Labels = append(f.Labels, model.DeviceLabels{Name: device, Labels: s.list(device)})
		}
	}
	for _, name := range slices.Concat([]string{""}, s.devices) {
		if body, ok := s.bodies[name]; ok {
			f.Sheets = append(f.Sheets, model.SheetText{Name: name, Body: body})
		}
	}
	return f
}

// Detected returns the published labels of a device, or nil before the first ones. For "", they are those
// of the whole host.
func (s *Store) Detected(device string) []model.KV {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.labels == nil {
		return nil
	}
	return s.list(device)
}

// list returns a copy of the published labels of a device, never nil. The caller holds mu.
func (s *Store) list(device string) []model.KV { return append([]model.KV{}, s.lists[device]...) }

// List returns labels sorted by key.
func List(labels map[string]string) []model.KV {
	out := make([]model.KV, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		out = append(out, model.KV{Key: k, Value: labels[k]})
	}
	return out
}

// updateSheets stores the current sheets on disk. A sheet that cannot be read stays unchanged in
// the lease table.
func (s *Store) updateSheets(read sheets, err error) {
	if err != nil {
		s.log.Warn("usage sheets not read", "err", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, notice := range read.notices {
		if s.noticed[name] != notice {
			s.log.Warn("usage sheet", "path", read.path(name), "notice", notice)
		}
	}
	s.noticed = read.notices
	changed := !maps.Equal(s.bodies, read.bodies)
	if s.bodies = read.bodies; changed {
		s.changed()
	}
}

// Labels are detected facts, by device and key. The device "" is every device of the host.
type Labels = map[string]map[string]string

// Source detects labels.
type Source struct {
	Name string // for the log
	// Every is the time from the end of a call to the start of the next one. Timeout limits one
	// call.
	Every, Timeout time.Duration
	// Stop is how long Store.Run waits for a call in progress when it ends.
	Stop time.Duration
	// Last is used until the first result: the labels from before a restart.
	Last Labels
	// Detect returns all current labels of the source. After an error or a timeout, the labels of
	// the last call stay.
	Detect func(ctx context.Context) (Labels, error)

	// rank, unless nil, orders the labels of a device. If there are too many, the highest are omitted.
	rank func(device, key string) int
}

// errHangs means that a call has exceeded its timeout and has not returned.
var errHangs = errors.New("it has not returned")

// repeat calls f until ctx ends: one call at a time, each with a timeout, the next one after a
// pause. report receives the result of each call, or errHangs after a timeout; the later result of
// such a call is dropped. When ctx ends, repeat waits at most stop for a call.
func repeat[T any](ctx context.Context, every, timeout, stop time.Duration, f func(context.Context) (T, error), report func(T, error)) {
	type result struct {
		value T
		err   error
	}
	for ctx.Err() == nil {
		callCtx, cancel := context.WithTimeout(ctx, timeout)
		results := make(chan result, 1)
		go func() {
			v, err := f(callCtx)
			results <- result{v, err}
		}()
		select {
		case r := <-results:
			if ctx.Err() == nil {
				report(r.value, r.err)
			}
		case <-callCtx.Done():
			if ctx.Err() == nil {
				var none T
				report(none, fmt.Errorf("%w within %v", errHangs, timeout))
			}
			select {
			case <-results:
			case <-ctx.Done():
				select {
				case <-results:
				case <-time.After(stop):
				}
			}
		}
		cancel()
		_ = clock.Sleep(ctx, every)
	}
}
