package journal

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"hash/crc32"
	"strconv"
)

// Entry is the readable form of a Raft log entry. Other versions of rc read it, so fields can be
// added but never changed or removed.
type Entry struct {
	Index      uint64 `json:"-"`
	AppendedMS int64  `json:"-"` // when the leader appended the entry, by its clock; 0 if unknown

	Term   uint64  `json:"term"`
	Time   string  `json:"time,omitempty"`  // RFC 3339, as in wire.RaftEntry
	AtMS   int64   `json:"at_ms,omitempty"` // when the events happened, by the cluster's clock
	Lines  []Line  `json:"lines"`           // in command order
	Events []Event `json:"events,omitempty"`

	// These fields are never set on entries that are read from journal files.
	Uncommitted    bool `json:"-"`
	EffectsUnknown bool `json:"-"`
}

// Line describes one of the state machine commands in a Raft log entry. An entry without commands,
// such as a Raft configuration change, has a single Line. The first fields mirror those of
// wire.RaftEntry.
type Line struct {
	Kind     string `json:"kind"`
	Summary  string `json:"summary,omitempty"`
	Decision string `json:"decision,omitempty"`
	Text     string `json:"text,omitempty"`
	Headline Prefix `json:"headline,omitempty"` // the start of Text that has no user-written text
	Routine  bool   `json:"routine,omitempty"`

	// Transfer is true if the command is an uneventful step, such as the start or successful end,
	// of a job that rc created only to move data, as for rc cp; see model.JobSpec.IsTransfer.
	Transfer bool `json:"transfer,omitempty"`

	// The jobs, devices and hosts that the command refers to.
	Jobs    []string `json:"jobs,omitempty"`
	Devices []string `json:"devices,omitempty"`
	Hosts   []string `json:"hosts,omitempty"`

	Requester string  `json:"requester,omitempty"` // for rc why, such as "cleared by ann"
	Change    *Change `json:"change,omitempty"`    // audit record; shown only to administrators
}

// Change records a command that a client requested, for auditing. It is the stored form of
// wire.Change, without the fields that its Entry and Line already store.
type Change struct {
	Index     uint64 `json:"-"`
	Position  int    `json:"-"`
	Time      string `json:"-"`
	Who       string `json:"who,omitempty"`
	Claimed   bool   `json:"claimed,omitempty"`
	Role      string `json:"role,omitempty"`
	Address   string `json:"address,omitempty"`
	RequestID string `json:"request_id,omitempty"`
	Action    string `json:"-"`
	Target    string `json:"target,omitempty"`
	Decision  string `json:"decision,omitempty"`
	Text      string `json:"text,omitempty"`
	JobKind   string `json:"job_kind,omitempty"`
	ByJob     string `json:"by_job,omitempty"`
	Transfer  bool   `json:"-"`
}

// Event is one effect of applying a Raft log entry, such as a job ending.
type Event struct {
	Kind     EventKind `json:"event,omitempty"`
	Host     string    `json:"host,omitempty"` // must directly follow Kind in the JSON; see HostEvent
	Job      string    `json:"job,omitempty"`
	Devices  []string  `json:"devices,omitempty"`
	Command  int       `json:"command,omitempty"` // position in the entry of the command that caused the event
	OfJobs   bool      `json:"of_jobs,omitempty"`
	Text     string    `json:"text,omitempty"`
	Long     string    `json:"long,omitempty"`     // Text with full device IDs instead of ranges
	Headline Prefix    `json:"headline,omitempty"` // the start of Long (or else Text) that has no user-written text
	End      *End      `json:"end,omitempty"`
}

// Prefix marks the start of another field's text by its length in bytes, which avoids storing that
// part of the text twice. It is 0 in entries written by version 0.6.0 or earlier.
type Prefix uint

// Of returns the first p bytes of text, or "" if the prefix is unknown or too long.
func (p Prefix) Of(text string) string {
	if p > Prefix(len(text)) {
		return ""
	}
	return text[:p]
}

// End records how a job, or one run of it, ended. It is the stored form of wire.LoggedEnd, without
// the fields that its Event already provides.
type End struct {
	JobID    string `json:"-"`
	Effect   int    `json:"-"`
	State    string `json:"state"`
	Code     string `json:"code"`
	ExitCode *int32 `json:"exit_code,omitempty"`
	Signal   string `json:"signal,omitempty"`
}

// EventKind classifies the events that readers need to tell apart. It is "" for all other events.
type EventKind string

// The kinds of events.
const (
	Queued        EventKind = "queued"
	Placed        EventKind = "placed"
	Ended         EventKind = "ended"
	Recovered     EventKind = "recovered"
	DeviceChanged EventKind = "device"  // any other event that concerns particular devices
	HostChanged   EventKind = "host"    // an event that concerns a whole host, such as a drain
	Results       EventKind = "results" // progress in storing a job's result files
	Generation    EventKind = "generation"
)

// Word is a search string: a fragment of the JSON in which entries are stored. Searching the raw
// JSON for such fragments is much faster than decoding every entry.
type Word string

// AnyChange is a search string that appears in every stored entry with a client-requested command
// (a Change).
const AnyChange Word = `"change":`

// Value returns a search string that appears in every stored entry with a field or list element
// equal to text.
func Value(text string) Word {
	quoted, _ := json.Marshal(text) // a string cannot fail
	return Word(quoted)
}

// KindPrefix returns a search string that appears in every stored entry with a Line whose Kind
// starts with kind.
func KindPrefix(kind string) Word { return Word(`"kind":"` + kind) }

// EventOf returns a search string that appears in every stored entry with an event of the given
// kind.
func EventOf(kind EventKind) Word { return `"event":` + Value(string(kind)) }

// HostEvent returns a search string that appears in every stored entry with a HostChanged event for
// host.
func HostEvent(host string) Word { return EventOf(HostChanged) + `,"host":` + Value(host) }

// record is one line of a journal file, in the format "CHECKSUM INDEX APPENDED_MS JSON\n". The
// checksum covers the rest of the line.
type record struct {
	index      uint64
	appendedMS int64
	body       []byte
}

const checksumDigits = 8

func checksum(data []byte) (digits [checksumDigits]byte) {
	var sum [crc32.Size]byte
	binary.BigEndian.PutUint32(sum[:], crc32.ChecksumIEEE(data))
	hex.Encode(digits[:], sum[:])
	return digits
}

// encode appends e to the buffer as one line of a journal file.
func encode(to *bytes.Buffer, e *Entry) {
	start := to.Len()
	head := append(to.AvailableBuffer(), "00000000 "...)
	head = append(strconv.AppendUint(head, e.Index, 10), ' ')
	head = append(strconv.AppendInt(head, e.AppendedMS, 10), ' ')
	to.Write(head)
	_ = json.NewEncoder(to).Encode(e) // strings and integers cannot fail
	line := to.Bytes()[start:]
	sum := checksum(line[checksumDigits:])
	copy(line, sum[:])
}

// parse returns the intact records in a file's contents. Their bodies alias data.
func parse(data []byte) (records []record) {
	for line := range bytes.Lines(data) {
		if len(line) <= checksumDigits || checksum(line[checksumDigits:]) != [checksumDigits]byte(line) {
			continue
		}
		first, rest, _ := bytes.Cut(line[checksumDigits+1:], []byte(" "))
		second, body, _ := bytes.Cut(rest, []byte(" "))
		index, indexErr := strconv.ParseUint(string(first), 10, 64)
		appended, timeErr := strconv.ParseInt(string(second), 10, 64)
		if indexErr == nil && timeErr == nil {
			records = append(records, record{index, appended, body})
		}
	}
	return records
}
