package gpu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/agent/record"
	"rcd/internal/clock"
	"rcd/model"
)

const (
	// LookEvery is the interval between two scans of the GPUs. LookTimeout exceeds the sum of the
	// timeouts of a probe.
	LookEvery   = 10 * time.Second
	LookTimeout = 30 * time.Second
	// scanTimeout limits a scan for which the start of the agent or the end of a job waits. Initializing
	// a GPU that no process has open takes seconds.
	scanTimeout = 10 * time.Second
	// firstAgain is the pause between two scans while devices: auto has no device.
	firstAgain = time.Second
	// placeholder is the only device of devices: auto while a driver that is not ready hides all GPUs. Its
	// fault shows the reason to the cluster. It becomes the first GPU, or is replaced.
	placeholder = "gpu0"

	bindingsFile = "bindings.cbor"
	kindBindings = 5
)

// ErrNoGPU means that devices: auto has found no device.
var ErrNoGPU = errors.New("devices: auto found no GPU")

// Config configures Devices.
type Config struct {
	Devices  []Device // the configured devices
	Auto     bool     // every other GPU is a device as well
	NoFilter bool     // jobs can open the GPUs of other devices
	DataDir  string
	Library  probe.Library // nil: the agent does not use GPUs
	Root     string        // of device files, /proc and /sys; "" is /
	Log      *slog.Logger
	// Begun returns the devices on which a lease has started.
	Begun func() []string
	// Fault removes a device from the pool until an operator returns it. When it returns nil, the
	// fault is on disk.
	Fault func(device, detail string) error
	// CheckedFault is Fault for a fault that a check answers. nil: Fault gets these too.
	CheckedFault func(model.Fault) error
	// Report, if set, replaces Fault and CheckedFault. It receives each fault with all its fields.
	Report func(model.Fault) error
	// Standing, if set, receives after each scan the earlier faults that still hold. An operator may
	// have returned their devices in the meantime.
	Standing func([]model.Fault)
	// Leased, if set, returns the devices that may have a live lease.
	Leased func() []string
	// Changed, if set, is called when Auto has stored another list of devices. Only a new Devices
	// declares them.
	Changed func()
}

// Devices stores the GPU of each device and whether it can be used. All methods may be called
// concurrently.
type Devices struct {
	Config
	file     string
	boot     string
	canClose func() bool
	scans    atomic.Uint64 // number of the scans that have begun
	scanned  chan struct{} // closed after the first scan
	listing  sync.Map      // set of the UUIDs of divided GPUs whose driver lists their processes
	notReady error         // why Declare has returned the placeholder; nil: it has not

	applying sync.Mutex // guards applied and stored, and is acquired before mu
	applied  uint64     // number of the latest scan
	stored   bindings   // as on disk

	mu         sync.Mutex // guards what follows
	declared   []Device
	bound      map[string]binding
	labels     map[string]map[string]string // of the last scan that found the GPU, without those that change
	replaced   []string
	seen       map[string]bool // the GPU has responded to this process
	problems   map[string]problem
	passed     []model.PassedCheck
	incomplete map[string]time.Time // since when, by the UUID of the GPU
	noticed    map[string]bool
	looked     chan struct{} // closed and replaced after each scan
}

// bindings is the file with the GPU of each device.
type bindings struct {
	Devices map[string]binding `cbor:"1,keyasint"` // by name
	// Replaced are former devices. They stay until the name is used again, because no response of a
	// leader says that it has retired them.
	Replaced []string                     `cbor:"2,keyasint,omitempty"`
	Labels   map[string]map[string]string `cbor:"3,keyasint,omitempty"`
}

// New reads the GPU of each device from disk. An unreadable file is renamed; then an operator must
// check every device on which a lease has started, because it may get another GPU.
func New(c Config) (*Devices, error) {
	var undivided []string
	c.Devices, undivided = offered(c.Devices, c.Root, c.Library)
	d := &Devices{
		Config: c, file: filepath.Join(c.DataDir, bindingsFile), declared: c.Devices,
		seen: map[string]bool{}, noticed: map[string]bool{}, looked: make(chan struct{}), scanned: make(chan struct{}),
	}
	d.boot, _ = proc.BootID() // without it, every start counts as the same boot
	d.canClose = sync.OnceValue(d.tryClosing)
	for _, text := range undivided {
		d.notice(text)
	}
	var kept bindings
	err := record.Read(d.file, kindBindings, &kept)
	if errors.Is(err, record.ErrCorrupt) {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(d.cardNames(c.Begun())))) {
			if !c.Auto && !d.isDeclared(name) || model.IsSlot(name) {
				continue
			}
			for _, each := range d.Names(name) {
				d.takeOut(each, fmt.Sprintf("it is not known which GPU %s was: %v; check its GPU with rcd agent devices, then return the device", name, err))
			}
		}
		kept, err = bindings{}, os.Rename(d.file, d.file+".corrupt")
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	d.stored, d.bound, d.labels, d.replaced = kept, kept.Devices, kept.Labels, kept.Replaced
	return d, nil
}

// Declare returns the devices that are not in the configuration; without Auto there are none. If the
// host has no device yet, it waits up to absentFor for a driver that is installed, and for as long as
// that is probe.ErrStarting. If the driver is not ready, Declare returns the placeholder, and Changed
// follows. The error wraps ErrNoGPU.
func (d *Devices) Declare(ctx context.Context) (found []string, err error) {
	if !d.Auto {
		return nil, nil
	}
	for began, first := time.Now(), true; ; first = false {
		look, cancel := context.WithTimeout(ctx, scanTimeout)
		number, r, _ := d.scan(look)
		cancel()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		d.declared = declare(d.Devices, true, r.bindings)
		why := cmp.Or(r.blind, errors.New("the driver lists none"))
		switch {
		case len(d.declared) > 0:
		case errors.Is(why, probe.ErrNotReady):
			d.Log.Warn("devices: auto has found no GPU yet; the devices appear when the driver works", "err", why)
			d.declared, d.notReady = []Device{{Name: placeholder}}, why
			r = d.withPlaceholder(r)
		case d.Library == nil || errors.Is(why, probe.ErrNotInstalled):
			return nil, fmt.Errorf("%w: %w; on a host without GPUs, list the devices by name in agent.yaml", ErrNoGPU, why)
		case time.Since(began) > absentFor && !errors.Is(why, probe.ErrStarting):
			return nil, fmt.Errorf("%w within %v: %w; check dmesg and the driver, or list the devices by name in agent.yaml", ErrNoGPU, time.Since(began).Truncate(absentFor), why)
		default:
			if first {
				d.Log.Warn("devices: auto has found no GPU yet; waiting for the driver", "err", why)
			}
			_ = clock.Sleep(ctx, firstAgain)
			continue
		}
		d.logBindings(r.bindings)
		d.bound = r.bindings
		if err := d.apply(number, r); err != nil { // the next scan tries again
			d.Log.Error("could not store the GPUs of the devices; no job starts on them until that succeeds", "err", err)
		}
		for _, device := range d.declared[len(d.Devices):] {
			found = append(found, device.Name)
		}
		return found, nil
	}
}

// list returns the GPUs of a host. If the driver does not respond, neither does any GPU.
func list(ctx context.Context, lib probe.Library) ([]probe.GPU, error) {
	if lib == nil {
		return []probe.GPU{{Index: noIndex, Err: probe.ErrAbsent}}, probe.ErrAbsent
	}
	seen, err := lib.GPUs(ctx)
	if err != nil {
		seen = []probe.GPU{{Index: noIndex, Err: err}}
	}
	return seen, err
}

// scan finds the GPU of each device. Scans are numbered in the order in which they begin.
func (d *Devices) scan(ctx context.Context) (number uint64, r result, err error) {
	number = d.scans.Add(1)
	seen, err := list(ctx, d.Library)
	// The first calls initialize the GPUs. If that is only slow, no device should leave the pool.
	if number == 1 && slices.ContainsFunc(seen, func(g probe.GPU) bool { return errors.Is(g.Err, probe.ErrHung) }) {
		seen, err = list(ctx, d.Library)
	}
	s := site{devices: d.Devices, auto: d.Auto, boot: d.boot}
	if d.Leased != nil {
		s.leased = sync.OnceValue(func() []string {
			leased := d.Leased()
			return slices.Concat(leased, d.cardNames(leased)) // keep both: a whole GPU may be named like a part
		})
	}
	d.mu.Lock()
	s.known = d.bound
	for uuid, since := range d.incomplete {
		if time.Since(since) >= silentFor {
			s.overdue = append(s.overdue, uuid)
		}
	}
	d.mu.Unlock()
	if d.Library == nil {
		return number, result{bindings: s.known, blind: err}, err
	}
	r = s.bind(seen)
	d.refuseUnlisted(ctx, &r)
	return number, d.withPlaceholder(r), err
}

// withPlaceholder keeps the placeholder out of the pool until a scan binds it. If none does, the next
// Devices has it among the replaced ones.
func (d *Devices) withPlaceholder(r result) result {
	if d.notReady != nil && !slices.Contains(declare(d.Devices, d.Auto, r.bindings), Device{Name: placeholder}) {
		r.silent[placeholder], r.replaced = unit{err: cmp.Or(r.blind, d.notReady)}, append(r.replaced, placeholder)
	}
	return r
}

// AwaitScan returns when the first scan has ended, so that the faults that it finds can be part of the
// registration. It does not start a scan.
func (d *Devices) AwaitScan(ctx context.Context) {
	if d.Library == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, LookTimeout)
	defer cancel()
	select {
	case <-d.scanned:
	case <-ctx.Done():
	}
}

// Look scans all GPUs, removes devices with an unusable GPU from the pool, and returns the labels
// of the GPUs by device.
func (d *Devices) Look(ctx context.Context) (map[string]map[string]string, error) {
	number, r, err := d.scan(ctx)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if errors.Is(err, probe.ErrAbsent) && len(r.silent) == 0 {
		err = nil // a host without GPUs
	}
	if err := errors.Join(err, d.apply(number, r)); err != nil {
		return nil, err
	}
	labels := d.LastLabels()
	for _, units := range []map[string]unit{r.found, r.silent} {
		for name, u := range units {
			if u.facts != nil {
				labels[name] = u.facts
			}
		}
	}
	return labels, nil
}

// LastLabels returns the labels that the GPUs had when they were last found, also before a restart. With
// them, jobs can be queued for a device while its driver does not work.
func (d *Devices) LastLabels() map[string]map[string]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	labels := map[string]map[string]string{}
	maps.Copy(labels, d.labels)
	return labels
}

// Replaced returns the names of former devices whose hardware is now other devices.
func (d *Devices) Replaced() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.replaced), func(name string) bool { return d.notReady != nil && name == placeholder })
}

// apply stores the result of a scan, and removes devices with an unusable GPU from the pool.
func (d *Devices) apply(number uint64, r result) error {
	d.applying.Lock()
	defer d.applying.Unlock()
	if number < d.applied {
		return nil
	}
	if d.applied == 0 {
		defer close(d.scanned)
	}
	d.applied = number
	d.mu.Lock()
	next, changed := d.toStore(r), d.changedDevices(r)
	d.mu.Unlock()
	err := d.store(next)
	if err == nil && len(changed) > 0 && d.Changed != nil {
		defer d.Changed()
	}

	d.mu.Lock()
	d.withhold(&r, changed, err)
	d.logBindings(r.bindings)
	d.bound, d.labels = r.bindings, next.Labels
	if len(changed) == 0 {
		d.replaced = next.Replaced
	}
	for _, n := range r.notices {
		d.notice(n)
	}
	incomplete := map[string]time.Time{}
	for _, uuid := range r.incomplete {
		incomplete[uuid] = cmp.Or(d.incomplete[uuid], time.Now())
	}
	d.incomplete = incomplete
	fresh, standing := d.judgeAll(r)
	d.mu.Unlock()

	for _, f := range fresh {
		if err != nil || d.Changed == nil || !slices.Contains(changed, f.Device) { // otherwise the device ends now
			for _, f := range d.onAllNames(f) {
				d.raise(f)
			}
		}
	}
	if d.Standing != nil {
		d.Standing(d.onAllNames(standing...))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.looked)
	d.looked = make(chan struct{})
	return err
}

// toStore returns the file after a scan. The caller holds mu.
func (d *Devices) toStore(r result) bindings {
	next := bindings{Devices: r.bindings, Labels: map[string]map[string]string{}}
	declared := declare(d.Devices, d.Auto, r.bindings)
	for _, name := range slices.Concat(d.replaced, r.replaced) {
		if !slices.Contains(next.Replaced, name) && !slices.ContainsFunc(declared, func(d Device) bool { return d.Name == name }) {
			next.Replaced = append(next.Replaced, name)
		}
	}
	for name, labels := range d.labels {
		if _, silent := r.silent[name]; silent || r.causes[name] == causeLate {
			next.Labels[name] = labels
		}
	}
	for name, u := range r.found {
		if len(u.facts) > 0 {
			next.Labels[name] = maps.Clone(u.facts)
			delete(next.Labels[name], "vram_free")
		}
	}
	return next
}

// store writes the file if it has changed. The caller holds applying.
func (d *Devices) store(next bindings) error {
	sameLabels := maps.EqualFunc(next.Labels, d.stored.Labels, maps.Equal[map[string]string, map[string]string])
	if sameLabels && maps.Equal(next.Devices, d.stored.Devices) && slices.Equal(next.Replaced, d.stored.Replaced) {
		return nil
	}
	if err := record.Write(d.file, kindBindings, next); err != nil {
		return fmt.Errorf("store the GPUs of the devices: %w", err)
	}
	d.stored = next
	return nil
}

// changedDevices returns the automatic devices that a scan adds, removes, or binds to another GPU. The
// caller holds mu.
func (d *Devices) changedDevices(r result) (names []string) {
	before, after := site{devices: d.Devices, auto: d.Auto, known: d.bound}, site{devices: d.Devices, auto: d.Auto, known: r.bindings}
	for _, device := range slices.Concat(d.declared, declare(d.Devices, d.Auto, r.bindings)) {
		name := device.Name
		addedOrRemoved := before.follows(name) != after.follows(name)
		rebound := after.follows(name) && d.bound[name].UUID != r.bindings[name].UUID
		if (addedOrRemoved || rebound) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// withhold changes a result so that no job starts on changed devices, which keep their old bindings in
// this process, nor on a binding that is not on disk because of unstored. The caller holds applying and mu.
func (d *Devices) withhold(r *result, changed []string, unstored error) {
	next := r.bindings
	r.bindings = maps.Clone(next)
	unusable := func(name, text string) {
		delete(r.found, name)
		delete(r.silent, name)
		delete(r.common, name)
		r.gone[name], r.causes[name] = text, causeChanged
	}
	for _, name := range changed {
		delete(r.bindings, name)
		if old, was := d.bound[name]; was {
			r.bindings[name] = old
		}
		unusable(name, "the GPUs of the host have changed; the devices follow when the agent starts again")
	}
	for name, b := range next {
		if unstored != nil && b.UUID != d.stored.Devices[name].UUID {
			unusable(name, "the GPU of the device cannot be stored in "+d.file+"; repair the file system, and the device returns by itself")
		}
	}
}

// logBindings logs the bindings that differ from the current ones. The caller holds mu.
func (d *Devices) logBindings(next map[string]binding) {
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if b := next[name]; b.UUID != d.bound[name].UUID {
			d.Log.Info("device is bound to a GPU", "device", name, "uuid", b.UUID, "pci", b.PCI)
		}
	}
}

// isDeclared reports whether a device of the host may be a GPU. The caller holds mu.
func (d *Devices) isDeclared(name string) bool {
	return slices.ContainsFunc(d.declared, func(d Device) bool { return d.Name == name && !d.Simulated })
}

// isGPU reports whether a device is known to be a GPU, possibly an unknown one: it has a binding, or
// its GPU is configured. A number in its name is no proof. The caller holds mu.
func (d *Devices) isGPU(name string) bool {
	_, bound := d.bound[name]
	return slices.ContainsFunc(d.declared, func(d Device) bool { return d.Name == name && !d.Simulated && (bound || d.Bind != "") })
}

// maxNotices limits the texts that are remembered.
const maxNotices = 1000

// notice logs a text once. The caller holds mu.
func (d *Devices) notice(text string) {
	if !d.noticed[text] && len(d.noticed) < maxNotices {
		d.noticed[text] = true
		d.Log.Warn("GPUs", "notice", text)
	}
}

// UUID returns the UUID of the GPU, or of the MIG instance, of a device. It returns "" if the
// device is not a GPU, or if the UUID is not known. A part has the UUID of its GPU, even after that
// was renamed or removed from the configuration, so that the limit of a running job stays in force.
func (d *Devices) UUID(device string) string {
	card, parts := d.Card(device)
	d.mu.Lock()
	defer d.mu.Unlock()
	removed := !slices.ContainsFunc(d.declared, func(other Device) bool { return other.Name == card })
	monitored := d.isDeclared(card) || (removed && parts > 1)
	if !monitored || d.Library == nil {
		return ""
	}
	return d.bound[card].UUID
}

// View describes a device as an agent would declare it.
type View struct {
	Name string `json:"name"`
	// GPU is ok, silent or gone; "": the device is not a GPU, as far as is known.
	GPU    string `json:"gpu"`
	UUID   string `json:"uuid,omitempty"`
	PCI    string `json:"pci,omitempty"`
	Model  string `json:"model,omitempty"`
	VRAM   string `json:"vram,omitempty"` // <MiB>M
	Detail string `json:"detail,omitempty"`
	// Parts are the devices into which the GPU is divided.
	Parts []string `json:"parts,omitempty"`
	// Indivisible is set if the GPU cannot be divided as configured. Detail says why.
	Indivisible bool `json:"-"`
}

// Inspect scans the GPUs of a host once and returns the devices that an agent would declare, in its
// order. It changes nothing and works while an agent runs. notices are the messages that an agent
// would log. If the error wraps probe.ErrAbsent or probe.ErrHung, no GPU was found, and the devices
// are those known without a scan.
func Inspect(ctx context.Context, devices []Device, auto bool, dataDir string, lib probe.Library) (views []View, notices []string, err error) {
	var kept bindings
	if err := record.Read(filepath.Join(dataDir, bindingsFile), kindBindings, &kept); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, err
	}
	devices, notices = offered(devices, "", lib)
	if lib != nil {
		lib = probe.Patient{Library: lib}
	}
	seen, err := list(ctx, lib)
	r := result{bindings: kept.Devices}
	if lib != nil {
		boot, _ := proc.BootID() // as in New
		r = site{devices: devices, auto: auto, known: kept.Devices, boot: boot}.bind(seen)
	}
	for _, d := range declare(devices, auto, r.bindings) {
		v := View{Name: d.Name}
		if d.Parts > 1 {
			v.Parts = model.PartNames(d.Name, d.Parts)
			v.Indivisible = r.causes[d.Name] == causeChanged // without leases, a configured device has no other such cause
		}
		if b, ok := r.bindings[d.Name]; ok && !d.Simulated {
			v.UUID, v.PCI = b.UUID, b.PCI
		}
		if u, ok := r.found[d.Name]; ok {
			v.GPU, v.Model, v.VRAM = "ok", u.facts["model"], u.facts["vram"]
		}
		if u, ok := r.silent[d.Name]; ok {
			v.GPU, v.Detail = "silent", u.err.Error()
		}
		if why, ok := r.gone[d.Name]; ok {
			v.GPU, v.Detail = "gone", why
		}
		views = append(views, v)
	}
	return views, append(notices, r.notices...), err
}

// Forget removes the stored GPU of a device in a data directory, so that the next agent binds the
// device again. No agent may run there.
func Forget(dataDir, device string) error {
	var kept bindings
	path := filepath.Join(dataDir, bindingsFile)
	if err := record.Read(path, kindBindings, &kept); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if _, ok := kept.Devices[device]; !ok {
		return fmt.Errorf("no GPU is stored for device %q in %s; see rcd agent devices", device, dataDir)
	}
	delete(kept.Devices, device)
	delete(kept.Labels, device)
	return record.Write(path, kindBindings, kept)
}
