package enginehealth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"rcd/agent/container"
	"rcd/agent/facts"
	"rcd/internal/clock"
	"rcd/model"
)

const (
	// engineEvery is how often the agent searches for a container engine, and engineTimeout limits one search.
	engineEvery   = time.Minute
	engineTimeout = 10 * time.Second
	// engineRecheck is the first pause before a failed check is repeated. It grows to engineEvery.
	engineRecheck = 3 * time.Second
	// passesNeeded is how many checks in a row must pass, so that an engine that keeps crashing stays excluded.
	passesNeeded = 2
	// engineFile has the engineFault of a failed trial, so that a restart of the agent does not withdraw it.
	engineFile = "engine-fault.json"
	// engineSeenFile exists once an engine has responded. Many machines have only the client of one, which is no fault.
	engineSeenFile = "engine-seen"
)

// engineFault is a failed check of the engine. Its texts stay those of the first failure, because each change
// is an entry in the log of the cluster.
type engineFault struct {
	Detail  string   `json:"detail"`
	Remedy  string   `json:"remedy"`
	Devices []string `json:"devices,omitempty"` // whose GPUs the trial container has

	since, due time.Time
	passes     int
}

// afterCheck returns the fault after a check whose result is found; nil: no fault.
func (f *engineFault) afterCheck(found *engineFault, now time.Time) *engineFault {
	switch {
	case f == nil && found == nil:
		return nil
	case f == nil:
		found.since, found.due = now, now.Add(engineRecheck)
		return found
	case found != nil:
		const slowdown = 10 // the pause is this part of the age of the fault
		f.passes, f.due = 0, now.Add(min(max(now.Sub(f.since)/slowdown, engineRecheck), engineEvery))
		return f
	}
	if f.passes++; f.passes == passesNeeded {
		return nil
	}
	f.due = now.Add(engineRecheck)
	return f
}

// Host is what a Monitor needs from the agent.
type Host interface {
	// FindEngine is container.Find.
	FindEngine(ctx context.Context) (container.Engine, error)
	// Trial returns a trial with the GPUs of devices.
	Trial(engine container.Engine, devices []string) Trial
	// Report publishes why the host cannot run containers; nil: no fault is known. It is called under
	// the Monitor's lock, which keeps the reports in order, so it must not call the Monitor.
	Report(lack *model.Inability)
}

// Trial has the methods of container.Trial.
type Trial interface {
	Check(ctx context.Context) error
	Try(ctx context.Context, image string) error
}

// Monitor has the state of the container engine. It is safe for concurrent use.
type Monitor struct {
	ctx     context.Context // ends when the agent stops
	host    Host
	dataDir string

	trying sync.Mutex // held during a trial; locked before mu

	mu       sync.Mutex       // guards the fields below
	name     string           // the last engine that responded, or "" if the host has none
	searched time.Time        // when the monitor last searched for an engine
	down     *engineFault     // set while the engine does not respond
	broken   *engineFault     // set while the engine cannot start a trial container
	proven   bool             // the engine has started a trial container
	engine   container.Engine // the one that name describes
	storage  string           // see StorageDir
}

// New returns a Monitor that keeps its files in dataDir. After ctx has ended, it reports nothing.
func New(ctx context.Context, host Host, dataDir string) *Monitor {
	return &Monitor{ctx: ctx, host: host, dataDir: dataDir}
}

// Source returns the label of hosts that can run jobs in containers. It disappears while the engine does
// not respond.
func (m *Monitor) Source() facts.Source {
	return facts.Source{Name: "container engine", Every: time.Second, Timeout: engineTimeout + time.Second, Detect: func(ctx context.Context) (facts.Labels, error) {
		m.mu.Lock()
		recheckDue := m.down != nil && time.Now().After(m.down.due)
		due := time.Since(m.searched) > engineEvery || recheckDue
		m.mu.Unlock()
		if due {
			_, _ = m.Find(ctx) // it records the result
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.name == "" || m.down != nil {
			return facts.Labels{}, nil
		}
		return facts.Labels{"": {model.ContainerLabel: m.name}}, nil
	}}
}

// Find is container.Find, and reports an engine that does not respond.
func (m *Monitor) Find(ctx context.Context) (container.Engine, error) {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	engine, err := m.host.FindEngine(ctx)
	seen := m.markEngineSeen(err == nil)
	m.changeEngine(func() {
		now := time.Now()
		m.searched = now
		switch {
		case errors.Is(err, container.ErrNoEngine), err != nil && !seen && m.name == "":
			m.name, m.down, m.broken = "", nil, nil
		case err != nil:
			m.down = m.down.afterCheck(&engineFault{Detail: container.Summary(err), Remedy: downRemedy(err)}, now)
		case m.down == nil || now.After(m.down.due): // the searches of several jobs at once are one check
			m.name, m.down = engine.Name(), m.down.afterCheck(nil, now)
			m.engine = engine
		}
	})
	return engine, err
}

// markEngineSeen records that an engine responds, if it does, and reports whether one ever has on this host.
func (m *Monitor) markEngineSeen(responds bool) bool {
	path := filepath.Join(m.dataDir, engineSeenFile)
	_, err := os.Stat(path)
	if err != nil && responds {
		_ = os.WriteFile(path, nil, 0o600) // the next search tries again
	}
	return err == nil || responds
}

// downRemedy returns what to do about an engine that does not respond. Only the advice depends on the text.
func downRemedy(err error) string {
	const unused = "; if no job needs it, remove it from the PATH of the agent"
	if strings.Contains(err.Error(), "permission denied") {
		return "give the user of the agent access to the engine, and restart the agent" + unused
	}
	return "start or restart the engine" + unused
}

// changeEngine calls apply under mu, and then stores and reports the state of the engine.
func (m *Monitor) changeEngine(apply func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil { // checks that were cut short show nothing
		return
	}
	before := m.broken
	apply()
	if m.broken != before {
		m.storeEngineFault(m.broken)
	}
	var lack *model.Inability
	if f := cmp.Or(m.down, m.broken); f != nil {
		lack = &model.Inability{Detail: f.Detail, Remedy: f.Remedy}
	}
	m.host.Report(lack)
}

// storeEngineFault writes or removes engineFile. Without the file, the next job finds the fault again.
func (m *Monitor) storeEngineFault(f *engineFault) {
	path := filepath.Join(m.dataDir, engineFile)
	if f == nil {
		_ = os.Remove(path)
	} else if data, err := json.Marshal(f); err == nil {
		_ = os.WriteFile(path, data, 0o600)
	}
}

// Load publishes the fault that an earlier agent has stored.
func (m *Monitor) Load() {
	data, _ := os.ReadFile(filepath.Join(m.dataDir, engineFile))
	if f := (&engineFault{since: time.Now()}); json.Unmarshal(data, f) == nil && f.Detail != "" {
		m.changeEngine(func() { m.broken = f })
	}
}

// Run repeats a trial that has failed, until the agent stops.
func (m *Monitor) Run() {
	for clock.Sleep(m.ctx, time.Second) == nil {
		m.mu.Lock()
		f := m.broken
		due := f != nil && m.down == nil && time.Now().After(f.due)
		m.mu.Unlock()
		if !due {
			continue
		}
		if engine, err := m.Find(m.ctx); err == nil {
			m.trying.Lock()
			_ = m.checkEngine(engine, f.Devices) // it records the result
			m.trying.Unlock()
		}
	}
}

// checkEngine starts a trial container with the GPUs of devices, and reports an engine that cannot. The caller
// holds trying.
func (m *Monitor) checkEngine(engine container.Engine, devices []string) error {
	err := m.host.Trial(engine, devices).Check(m.ctx)
	m.changeEngine(func() {
		switch {
		case err == nil:
			m.broken, m.proven = m.broken.afterCheck(nil, time.Now()), true
		case m.broken != nil || !errors.Is(err, container.ErrNoTrial):
			m.broken = m.broken.afterCheck(&engineFault{Detail: container.Summary(err), Remedy: engine.Remedy(err.Error()), Devices: devices}, time.Now())
		}
	})
	return err
}

// trialResult returns the fault that trials have found, if any, and whether one has passed.
func (m *Monitor) trialResult() (broken *engineFault, proven bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.broken, m.proven
}

// CheckSnap returns an error if an engine from a snap cannot run programs. A job would not show that: its
// container starts, and exits with an error.
func (m *Monitor) CheckSnap(engine container.Engine) error {
	if !engine.FromSnap() {
		return nil
	}
	m.trying.Lock()
	defer m.trying.Unlock()
	if broken, proven := m.trialResult(); broken == nil && !proven {
		_ = m.checkEngine(engine, nil) // it records the result
	}
	if broken, _ := m.trialResult(); broken != nil {
		return errors.New(broken.Detail + "; " + broken.Remedy)
	}
	return nil
}

// Examine runs trials after the engine has not started a container of an image on these devices;
// "": the download of the image has failed. It reports a broken engine before it returns.
func (m *Monitor) Examine(image string, devices []string) (imageIsCause bool) {
	m.trying.Lock()
	defer m.trying.Unlock()
	if broken, _ := m.trialResult(); broken != nil {
		return false
	}
	engine, err := m.Find(m.ctx)
	if err != nil {
		return false
	}
	if image == "" { // the download has failed, which has nothing to do with GPUs
		_ = m.checkEngine(engine, nil) // it records the result
		return false
	}
	if err := m.host.Trial(engine, devices).Try(m.ctx, image); err == nil || errors.Is(err, container.ErrNoTrial) {
		return false // the cause was temporary, or another host may have the driver or the device file that the job needs
	}
	return m.checkEngine(engine, devices) == nil
}

// StorageDir returns the directory in which the engine stores images and containers, or "" if it is
// unknown. The result is cached. Until the engine has reported a directory, each call queries the
// engine and can block for up to engineTimeout.
func (m *Monitor) StorageDir(ctx context.Context) string {
	m.mu.Lock()
	engine, dir, responds := m.engine, m.storage, m.name != "" && m.down == nil
	m.mu.Unlock()
	if dir != "" || !responds || engine.Program == "" {
		return dir
	}
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	dir = engine.StorageDir(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.storage = dir
	return dir
}
