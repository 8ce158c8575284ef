package facts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/agent/probe"
	"rcd/agent/record"
	"rcd/agent/script"
	"rcd/internal/text/textfile"
)

const (
	// OutputLimit limits the output of one probe, in bytes.
	OutputLimit = 64 << 10
	// passLimit limits a complete pass. A probe that has not ended by then has failed.
	passLimit = 30 * time.Second
	// killTime is the additional time of a pass to end the probes.
	killTime = 15 * time.Second
	// parallel is the number of probes that run at the same time, so that one that hangs does not
	// delay the others.
	parallel = 4
	// maxProbes limits the files of a directory.
	maxProbes = 256

	// probesFile stores the last labels of each probe, for probes that fail after a restart.
	probesFile = "probes.cbor"
	kindProbes = 20
)

// Probes runs the executables in a directory and stores the labels that they print.
type Probes struct {
	dir     func() string
	devices []string
	run     func(ctx context.Context, path string) (output []byte, err error)
	log     *slog.Logger
	file    string

	printed map[string]map[string]string // by file name; keys as the probe prints them
	noticed map[string]string            // the last notice about each probe; "" is the directory
	// first is the position of the first probe that prints a key. The store reads it during a pass.
	first atomic.Pointer[map[string]int]
}

// probesRecord is Probes.printed on disk.
type probesRecord struct {
	Printed map[string]map[string]string `cbor:"1,keyasint"`
}

// NewProbes returns the probes of an agent with a data directory. dir returns the current directory
// of the probes. run runs a program and returns its output, of at most OutputLimit bytes. It is
// called concurrently.
func NewProbes(dataDir string, dir func() string, devices []string, run func(context.Context, string) ([]byte, error), log *slog.Logger) *Probes {
	p := &Probes{dir: dir, devices: devices, run: run, log: log, file: filepath.Join(dataDir, probesFile), noticed: map[string]string{}}
	var kept probesRecord
	if err := record.Read(p.file, kindProbes, &kept); err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("the last labels of probes are lost; a probe that fails now has none", "err", err)
	}
	p.printed = kept.Printed
	return p
}

// Source returns the probes as a source of labels.
func (p *Probes) Source(every time.Duration) Source {
	return Source{Name: "probe_dir", Every: every, Timeout: passLimit + killTime, Stop: killTime, Last: p.labels(), Detect: p.pass, rank: p.rank}
}

// rank returns the position of the first probe that prints a label of a device.
func (p *Probes) rank(device, label string) int {
	first, rank := *p.first.Load(), maxProbes
	for _, key := range []string{label, device + "." + label} {
		if at, ok := first[key]; ok {
			rank = min(rank, at)
		}
	}
	return rank
}

// pass runs every probe once and returns all labels. A probe that fails keeps its last labels, and
// one that was removed has none. If the directory cannot be read, all labels stay. The only
// possible error is that of ctx.
func (p *Probes) pass(ctx context.Context) (Labels, error) {
	dir := p.dir()
	files, err := script.List(dir, ctx.Done())
	if err == nil && len(files) > maxProbes {
		err = fmt.Errorf("%d files, at most %d", len(files), maxProbes)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		p.notice("", dir, "probe directory not read; all labels of probes stay: "+err.Error())
		return p.labels(), nil
	}
	p.notice("", dir, "")
	probes := slices.DeleteFunc(files, func(f script.File) bool {
		return !f.Executable && (f.Err == nil || errors.Is(f.Err, os.ErrNotExist))
	})
	passCtx, cancel := context.WithTimeoutCause(ctx, passLimit, fmt.Errorf("all probes together may take %v", passLimit))
	defer cancel()
	outputs, errs := make([][]byte, len(probes)), make([]error, len(probes))
	slots := make(chan struct{}, parallel)
	var wait sync.WaitGroup
	for i, f := range probes {
		if errs[i] = f.Err; f.Err != nil {
			continue
		}
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			outputs[i], errs[i] = p.run(passCtx, filepath.Join(dir, f.Name))
		})
	}
	wait.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	printed := map[string]map[string]string{}
	for i, f := range probes {
		labels, dropped, err := parse(outputs[i], p.devices)
		notice := ""
		if err = cmp.Or(errs[i], err); err != nil {
			labels, notice = p.printed[f.Name], "probe failed; its last labels stay: "+err.Error()
		} else if len(dropped) > 0 {
			notice = fmt.Sprintf("labels are left out, because they are nested, belong to no declared device, or exceed %d bytes: %.500s", maxLabel, strings.Join(dropped, ", "))
		}
		if labels != nil {
			printed[f.Name] = labels
		}
		p.notice(f.Name, dir, notice)
	}
	maps.DeleteFunc(p.noticed, func(name, _ string) bool {
		return name != "" && !slices.ContainsFunc(probes, func(f script.File) bool { return f.Name == name })
	})
	if !maps.EqualFunc(printed, p.printed, maps.Equal[map[string]string, map[string]string]) {
		p.printed = printed
		if err := record.Write(p.file, kindProbes, probesRecord{Printed: printed}); err != nil {
			p.log.Warn("the labels of probes are not kept for a restart", "err", err)
		}
	}
	return p.labels(), nil
}

// notice logs a message about a probe, or "" for the directory, unless it repeats the last one.
func (p *Probes) notice(name, dir, text string) {
	if p.noticed[name] == text {
		return
	}
	path := filepath.Join(dir, name)
	if p.noticed[name] = text; text == "" {
		p.log.Info("probe succeeds again", "probe", path)
		return
	}
	p.log.Warn("labels", "probe", path, "notice", text)
}

// maxLabel limits the key and the value of a label in bytes, like the lease table.
const maxLabel = probe.MaxText

// parse reads the output of a probe: one flat JSON object, with KEY for every device of the host
// and DEVICE.KEY for one. Strings, numbers and booleans are stored as text, numbers without
// changes; null means that there is no such label. dropped lists, sorted and quoted, the omitted keys
// of a valid object: nested values, keys with a dot that start with no declared device, and labels
// beyond the limits of the lease table.
func parse(output []byte, devices []string) (labels map[string]string, dropped []string, err error) {
	if output, err = textfile.JSON(output); err != nil {
		return nil, nil, fmt.Errorf("the output is not UTF-8: %w", err)
	}
	decoder := json.NewDecoder(bytes.NewReader(output))
	decoder.UseNumber()
	var object map[string]any
	switch err := decoder.Decode(&object); {
	case errors.Is(err, io.EOF):
		return nil, nil, errors.New("no output; print one JSON object, or {} if there are no labels")
	case err != nil:
		return nil, nil, fmt.Errorf("the output is not a JSON object: %w", textfile.JSONError(output, err))
	case object == nil:
		return nil, nil, errors.New("the output is not a JSON object: null")
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, nil, errors.New("unexpected output after the JSON object")
	}
	labels = map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		nested := false
		switch object[key].(type) {
		case nil:
			continue
		case map[string]any, []any:
			nested = true
		}
		text := fmt.Sprint(object[key])
		_, label, known := deviceOf(key, devices)
		if nested || !known || label == "" || len(label) > maxLabel || len(text) > maxLabel {
			dropped = append(dropped, fmt.Sprintf("%.60q", key))
			continue
		}
		labels[key] = text
	}
	return labels, dropped, nil
}

// deviceOf returns the device of a key, or "" for all devices. Names of devices may contain dots:
// the longest declared name has priority.
func deviceOf(key string, devices []string) (device, label string, known bool) {
	if !strings.Contains(key, ".") {
		return "", key, true
	}
	for _, name := range devices {
		rest, ok := strings.CutPrefix(key, name+".")
		if ok && (!known || len(name) > len(device)) {
			device, label, known = name, rest, true
		}
	}
	return device, label, known
}

// labels returns the last labels of all probes. If two probes have the same key, the later one has
// priority.
func (p *Probes) labels() Labels {
	all, first := map[string]string{}, map[string]int{}
	for at, name := range slices.Sorted(maps.Keys(p.printed)) {
		for key, value := range p.printed[name] {
			if _, earlier := all[key]; !earlier {
				first[key] = at
			}
			all[key] = value
		}
	}
	p.first.Store(&first)
	labels := Labels{}
	for key, value := range all {
		device, label, known := deviceOf(key, p.devices)
		if !known {
			continue // the device was declared at that time
		}
		if labels[device] == nil {
			labels[device] = map[string]string{}
		}
		labels[device][label] = value
	}
	return labels
}
