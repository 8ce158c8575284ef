package eventlog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

// Limits of a Log. An event needs about 300 bytes, or some thousand for a device with many
// labels. A busy cluster has a few hundred events a second, so a reader can resume after about a
// minute, and after hours in a quiet cluster.
const (
	MaxEvents = 16384
	MaxBytes  = 32 << 20
)

// Log is the replicated event log. It contains the changes of the latest entries. Each
// controller derives it while it applies entries, so all have the same events under the same IDs.
// Its size is limited, and a controller that started from a snapshot has no events from before it.
// Readers that request older events get a reset.
//
// Applied and Restored are called by the goroutine of the state machine and never block. The other
// methods may be called concurrently.
type Log struct {
	table atomic.Pointer[fsm.View] // after the last entry

	show ShowDevice // nil: events contain no device

	mu         sync.Mutex // guards the fields below
	records    []*Record  // ascending by ID
	bytes      int
	dropped    ID     // no event after it is missing
	last       uint64 // index of the last entry
	latest     Batch
	generation uint64
	changed    chan struct{} // closed at the next event; nil if no reader waits
	jobs       map[uint64]map[chan struct{}]struct{}
}

// Record is one event in the log. It is immutable.
type Record struct {
	ID   ID
	Kind command.EventKind
	// Command is the position of the command that caused the event; see command.Event.
	Command int
	AtMS    int64 // cluster time
	Term    uint64
	bytes   int

	Job       uint64
	State     string // of the job; "" when it is not known
	Owner     string // submitter of the job, "" when it is not known
	JobKind   model.JobKind
	Transfer  bool   // see model.JobSpec.IsTransfer
	Hold      uint64 // that the job runs inside
	HeldAfter uint64 // the failed job whose devices this hold keeps
	Device    string // the device of the event; for a job, its device or the one it is pinned to
	Host      string
	Reason    string
	Service   string
	End       string           // code of the end of the job
	Words     string           // the same in words, why the job is killed, or its new time limit
	Parts     Text             // why an epoch began, or the state of a service; see command.Event
	Shown     *wire.DeviceView // the device after the entry, for events about one

	// Result is how the job or its attempt has ended; nil for other events, and if that is not known.
	Result *wire.LoggedEnd

	before   model.DeviceState // of the device before the entry; ready if it is new, or has recovered
	cutShort bool              // of the job that has ended
	cause    model.KillCause   // of a request to kill
}

// ShowDevice returns the public form of a device, for the events about it. It must not block.
type ShowDevice func(table *fsm.View, device *model.Device) wire.DeviceView

// New returns an empty log for a controller that has applied no entry.
func New(show ShowDevice) *Log {
	return &Log{show: show, generation: 1, dropped: After(0), jobs: map[uint64]map[chan struct{}]struct{}{}}
}

// Applied adds the events of an entry; table is the state directly after it.
func (l *Log) Applied(table *fsm.View, events []command.Event) {
	records := recordsOf(l.table.Swap(table), table, events, l.show)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest = Batch{Index: table.Index(), Previous: l.last, Records: records}
	if table.Generation() != l.generation {
		l.begin(table) // IDs of another generation are invalid
		l.dropped = ID{table.Index(), -1}
	}
	l.last = table.Index()
	if len(records) == 0 {
		return
	}
	l.records = append(l.records, records...)
	for _, r := range records {
		l.bytes += r.bytes
		l.latest.Bytes += r.bytes
		if r.Job != 0 {
			wake(l.jobs[r.Job])
		}
	}
	l.shrink()
	l.announce()
}

// Batch contains all events of an entry, also those for which the log has no room.
type Batch struct {
	Index    uint64
	Previous uint64 // index of the lease table before the entry
	Records  []*Record
	Bytes    int // approximate memory of Records
}

// Latest returns the events of the last call of Applied.
func Latest(l *Log) Batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.latest
}

// LastApplied returns the index of the last entry whose events were added.
func LastApplied(l *Log) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// Restored resets the log to a state that was restored from a snapshot.
func (l *Log) Restored(table *fsm.View) {
	l.table.Store(table)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begin(table)
}

// begin empties the log; it then starts at the state of table.
func (l *Log) begin(table *fsm.View) {
	l.records, l.bytes = nil, 0
	l.last, l.generation, l.dropped = table.Index(), table.Generation(), After(table.Index())
	for _, waiters := range l.jobs {
		wake(waiters)
	}
	l.announce()
}

// shrink drops the oldest events when a limit is exceeded. It drops a batch at a time, so that the
// remaining events are rarely moved.
func (l *Log) shrink() {
	const batch = MaxEvents / 8
	if len(l.records) <= MaxEvents && l.bytes <= MaxBytes {
		return
	}
	n := 0
	for len(l.records)-n > MaxEvents-batch || l.bytes > MaxBytes-MaxBytes/8 {
		l.bytes -= l.records[n].bytes
		n++
	}
	l.dropped = l.records[n-1].ID
	l.records = slices.Clone(l.records[n:])
}

func (l *Log) announce() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

func wake(waiters map[chan struct{}]struct{}) {
	for ch := range waiters {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// Excerpt is a part of the log.
type Excerpt struct {
	Records    []*Record
	Complete   bool // no event is missing between the requested position and records
	Next       ID   // the position of the next request
	Generation uint64
	Changed    <-chan struct{} // closed when there are further events
}

// Read returns up to n events after id. If the log has dropped some of them, Complete is false,
// there are no records, and Next is the end of the log.
func Read(l *Log, id ID, n int) Excerpt {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := Excerpt{Complete: id.Compare(l.dropped) >= 0, Generation: l.generation}
	end := After(l.last)
	if !p.Complete {
		p.Next = end
		return p
	}
	from, _ := slices.BinarySearchFunc(l.records, id, func(r *Record, id ID) int {
		if r.ID.Compare(id) <= 0 {
			return -1
		}
		return 1
	})
	to := min(from+n, len(l.records))
	p.Records = l.records[from:to:to] // shared with the log, which never changes them
	if to < len(l.records) {
		p.Next, p.Changed = p.Records[len(p.Records)-1].ID, Closed
		return p
	}
	p.Next = end
	if id.Compare(end) > 0 {
		p.Next = id // of an entry that this controller has not applied yet
	}
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	p.Changed = l.changed
	return p
}

// Closed is a closed channel.
var Closed = func() chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}()

// End returns the position after the last entry, and the generation.
func End(l *Log) (ID, uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return After(l.last), l.generation
}

// WatchJob returns a channel that receives after events of a job, and the function that ends the
// watch. If the reader is slow, one value stands for several events.
func WatchJob(l *Log, job uint64) (<-chan struct{}, func()) {
	ch := make(chan struct{}, 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.jobs[job] == nil {
		l.jobs[job] = map[chan struct{}]struct{}{}
	}
	l.jobs[job][ch] = struct{}{}
	return ch, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.jobs[job], ch)
		if len(l.jobs[job]) == 0 {
			delete(l.jobs, job)
		}
	}
}

// recordsOf converts the events of an entry to records. It keeps only the last of several events
// about the state of one device, because each shows the state after the entry. previous is the table
// before the entry, or nil.
func recordsOf(previous, table *fsm.View, events []command.Event, show ShowDevice) []*Record {
	records := make([]*Record, 0, len(events))
	at := map[string]int{} // device → its record
	for i, e := range events {
		if e.Kind == command.EventCheckpoint {
			continue // only controllers use it
		}
		r := newRecord(table, e, i, show)
		if e.Kind == command.EventDeviceState || e.Kind == command.EventLabels {
			if j, known := at[e.Device]; known {
				if records[j].Kind == command.EventDeviceState {
					r.Kind = command.EventDeviceState // it includes changes of labels
				}
				records[j] = nil
			}
			at[e.Device] = len(records)
		}
		records = append(records, r)
	}
	for _, e := range events {
		if e.Kind == command.EventDeviceRecovered {
			delete(at, e.Device) // that event describes the return
		}
	}
	for id, j := range at {
		if previous != nil && previous.Device(id) != nil {
			records[j].before = previous.Device(id).State
		}
	}
	return slices.DeleteFunc(records, func(r *Record) bool { return r == nil })
}

// Approximate sizes without text: of a record, of a device, of a label and of a word of a command.
const (
	recordBytes = 256
	deviceBytes = 512
	labelBytes  = 128
	wordBytes   = 16
)

func newRecord(table *fsm.View, e command.Event, position int, show ShowDevice) *Record {
	r := &Record{
		ID: ID{e.Index, position}, Kind: e.Kind, Command: e.Command, AtMS: table.NowMS(), Term: e.Term,
		Job: e.Job, Device: e.Device, Host: e.Host, Reason: e.Reason, Service: e.Service, Parts: Text{e.Headline, e.Details},
	}
	if job := table.Job(e.Job); job != nil {
		r.State, r.Owner, r.Hold, r.HeldAfter = job.State.String(), job.Submitter, job.Hold, job.HeldAfter
		r.JobKind, r.Transfer = job.Kind, job.IsTransfer()
		if e.Kind == command.EventResults && job.WorkState().LastCopy {
			r.Words = "only the controllers keep its results now"
		}
		if r.Device == "" {
			r.Device = job.Device()
		}
		if r.Device == "" && job.Kind != model.KindCopy { // a copy names a device only to select the host
			r.Device = job.Pinned
		}
		if r.Host == "" {
			r.Host = job.Host
		}
		switch {
		case e.Kind == command.EventJobEnded && job.State.Terminal():
			r.End, r.Words = job.EndCode().String(), oldtext.Reword(job.EndText())
			r.cutShort = job.CutShort
			r.Result = loggedEnd(job.State, job.EndCode(), job.ExitCode, job.Signal)
		case e.Kind == command.EventJobEnded && len(job.Earlier) > 0: // it is retried, and may have other devices by now
			last := &job.Earlier[len(job.Earlier)-1]
			r.Device, r.Words = strings.Join(last.Devices, ","), oldtext.Reword(last.EndText())
			r.Result = loggedEnd(last.End.State(last.ExitCode), last.End, last.ExitCode, last.Signal)
		case e.Kind == command.EventJobEnded: // below feature level 3, a job forgets its attempts
			r.Words = cmp.Or(e.Reason, "its host or device has failed")
		case e.Kind == command.EventKillRequested:
			r.Words, r.cause = job.KillBy, job.KillCause
		case e.Kind == command.EventJobExtended:
			r.Words = model.Seconds(job.MaxRuntimeS)
		}
	}
	switch e.Kind { // the state after the entry may be a later one
	case command.EventJobQueued, command.EventJobRequeued:
		r.State = model.JobQueued.String()
	case command.EventJobPlaced:
		r.State = model.JobAssigned.String()
	case command.EventJobStarted:
		r.State = model.JobRunning.String()
	}
	r.bytes = recordBytes + len(r.Reason) + len(r.Words) + len(r.Parts.Details)
	if device := table.Device(e.Device); device != nil && show != nil && eventKinds[e.Kind].topic == wire.EventDevices {
		shown := show(table, device)
		r.Shown = &shown
		r.bytes += deviceBytes
		for _, l := range shown.Device.Labels {
			r.bytes += labelBytes + len(l.Key) + len(l.Value)
		}
		for _, word := range shown.Command {
			r.bytes += wordBytes + len(word)
		}
	}
	return r
}

// loggedEnd returns a result without its job and its position.
func loggedEnd(state model.JobState, kind model.EndKind, exitCode *int32, signal uint8) *wire.LoggedEnd {
	end := &wire.LoggedEnd{State: state.String(), Code: kind.String(), ExitCode: exitCode}
	if signal != 0 {
		end.Signal = model.SignalName(signal)
	}
	return end
}

// ID is a position in the event log: an entry and the position of an event in it. It is the
// same on every controller, because every controller derives the same events from an entry.
type ID struct {
	Index    uint64
	Position int
}

// wholeEntry is the position after all events of an entry.
const wholeEntry = math.MaxInt

// After returns the position after an entry.
func After(index uint64) ID { return ID{index, wholeEntry} }

func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Index, other.Index), cmp.Compare(id.Position, other.Position))
}

// Text returns generation-index-position, or generation-index for the position after an entry. The
// entries of a restored cluster are numbered again in a new generation, in which old positions are
// invalid.
func (id ID) Text(generation uint64) string {
	text := strconv.FormatUint(generation, 10) + "-" + strconv.FormatUint(id.Index, 10)
	if id.Position == wholeEntry {
		return text
	}
	return text + "-" + strconv.Itoa(id.Position)
}

// ParseID parses the result of Text, or an index alone, as in Rc-Index, which belongs to the
// generation now.
func ParseID(text string, now uint64) (id ID, generation uint64, ok bool) {
	parts := strings.Split(text, "-")
	numbers := make([]uint64, len(parts))
	for i, part := range parts {
		n, err := strconv.ParseUint(part, 10, 63)
		if err != nil || part[0] == '+' {
			return ID{}, 0, false
		}
		numbers[i] = n
	}
	switch len(numbers) {
	case 1:
		return After(numbers[0]), now, true
	case 2:
		return After(numbers[1]), numbers[0], true
	case 3:
		return ID{numbers[1], int(numbers[2])}, numbers[0], true
	}
	return ID{}, 0, false
}

// eventKinds contains the public name and the topic of each event of the state machine. Readers
// select events by topic; those without a topic only end the wait of blocking reads.
var eventKinds = map[command.EventKind]struct{ name, topic string }{
	command.EventJobQueued:     {"job.queued", wire.EventJobs},
	command.EventJobPlaced:     {"job.placed", wire.EventJobs},
	command.EventJobRequeued:   {"job.requeued", wire.EventJobs},
	command.EventJobStarted:    {"job.started", wire.EventJobs},
	command.EventJobEnded:      {"job.ended", wire.EventJobs},
	command.EventJobLateResult: {"job.late_truth", wire.EventJobs},
	command.EventKillRequested: {"job.kill_requested", wire.EventJobs},
	command.EventJobExtended:   {"job.extended", wire.EventJobs},
	command.EventJobChanged:    {"job.changed", wire.EventJobs},
	command.EventFilesReady:    {"job.files_ready", wire.EventJobs},
	command.EventResults:       {"job.results", wire.EventJobs},
	command.EventHoldSilent:    {"hold.session_silent", wire.EventJobs},
	command.EventHoldContact:   {"hold.session_heard", wire.EventJobs},
	command.EventJobIdle:       {"job.idle", wire.EventJobs},
	command.EventJobInUse:      {"job.in_use", wire.EventJobs},
	command.EventHoldEnding:    {"hold.ending", wire.EventJobs},
	command.EventJobAdopted:    {"job.adopted", wire.EventJobs},

	command.EventDeviceState:      {"device.state", wire.EventDevices},
	command.EventDeviceRecovered:  {"device.recovered", wire.EventDevices},
	command.EventDeviceRetired:    {"device.retired", wire.EventDevices},
	command.EventLabels:           {"device.labels", wire.EventDevices},
	command.EventRecoveryWithheld: {"device.recovery_withheld", wire.EventDevices},

	command.EventService:          {"service.state", wire.EventCluster},
	command.EventHostDrained:      {"host.drained", wire.EventCluster},
	command.EventHostUndrained:    {"host.undrained", wire.EventCluster},
	command.EventRackSilent:       {"rack.silent", wire.EventCluster},
	command.EventRackContact:      {"rack.returned", wire.EventCluster},
	command.EventEpoch:            {"cluster.epoch", wire.EventCluster},
	command.EventSettings:         {"cluster.settings", wire.EventCluster},
	command.EventFeature:          {"cluster.feature_level", wire.EventCluster},
	command.EventMembers:          {"cluster.members", wire.EventCluster},
	command.EventWriteOffWithheld: {"cluster.write_off_withheld", wire.EventCluster},
	command.EventDiverged:         {"cluster.diverged", wire.EventCluster},
	command.EventNoMajority:       {"cluster.no_majority", wire.EventCluster},
	command.EventInvariant:        {"cluster.invariant", wire.EventCluster},
	command.EventGeneration:       {"cluster.generation", wire.EventCluster},

	// Devices and jobs already show the end of a lease and the registration of an agent.
	command.EventLeaseEnded:      {},
	command.EventAgentRegistered: {},
	command.EventSheets:          {},
	command.EventCheckpoint:      {},
}

// WireEvent converts the record to its public form.
func (r *Record) WireEvent(generation uint64) (wire.Event, error) {
	kind := eventKinds[r.Kind]
	out := wire.Event{
		Kind: kind.topic, At: time.UnixMilli(r.AtMS).UTC(), ID: r.ID.Text(generation), Event: kind.name,
	}
	var payload any
	switch kind.topic {
	case wire.EventJobs:
		about := wire.JobEvent{JobID: model.JobID(r.Job), State: r.State}
		if r.Kind == command.EventJobEnded || r.Kind == command.EventJobIdle || r.Kind == command.EventResults {
			about.Reason, about.Code, about.Message = r.Reason, r.End, r.Words
			about.CutShort = r.cutShort
		}
		if r.Kind == command.EventKillRequested && r.cause != model.KillByUser { // that payload is the ancestor's
			about.Reason = r.Words
		}
		out.DeviceID, payload = r.Device, about
	case wire.EventDevices:
		out.DeviceID = r.Device
		if r.Shown != nil {
			payload = []*wire.DeviceView{r.Shown}
		}
	case wire.EventCluster:
		payload = wire.ClusterEvent{Term: r.Term, Host: r.Host, Service: r.Service, Reason: r.Reason}
	}
	if payload == nil {
		return out, nil
	}
	raw, err := json.Marshal(payload)
	if err != nil {
		return out, fmt.Errorf("encode event %s: %w", out.ID, err)
	}
	out.Payload = raw
	return out, nil
}

// All returns all events.
func All(l *Log) []*Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.records // never changed, only replaced
}

// OfEntry returns the events of an entry.
func OfEntry(records []*Record, index uint64) []*Record {
	at := func(id ID) int {
		i, _ := slices.BinarySearchFunc(records, id, func(r *Record, id ID) int { return r.ID.Compare(id) })
		return i
	}
	return records[at(ID{Index: index}):at(After(index))]
}

// Known returns the first index from which on no event is missing.
func Known(l *Log) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped.Index + 1
}

// Devices returns the IDs of the devices of the event.
func (r *Record) Devices() []string { return strings.Split(r.Device, ",") }

// Topic returns the topic by which readers select the event, or "".
func (r *Record) Topic() string {
	if r.OfSlot() {
		return ""
	}
	return eventKinds[r.Kind].topic
}

// OfSlot reports whether the event is about a slot itself, and not about a job in it.
func (r *Record) OfSlot() bool {
	return eventKinds[r.Kind].topic == wire.EventDevices && model.IsSlot(r.Device)
}

// OfJobs reports whether the event is about a job.
func (r *Record) OfJobs() bool { return eventKinds[r.Kind].topic == wire.EventJobs }

// OfDevices reports whether the event may change a list of devices.
func (r *Record) OfDevices() bool {
	switch r.Kind {
	case command.EventJobPlaced, command.EventLeaseEnded, command.EventAgentRegistered, command.EventResults: // a drain shows uploads
		return true
	case command.EventSettings: // groups, and which GPUs count as full
		return true
	}
	return eventKinds[r.Kind].topic == wire.EventDevices
}

// Size returns the approximate memory of the events, in bytes.
func Size(l *Log) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}
