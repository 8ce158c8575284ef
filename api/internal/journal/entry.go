package journal

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"hash/crc32"
	"strconv"
)

// Entry is an entry of the log as it is printed. Other builds read it, so fields are only added.
type Entry struct {
	Index      uint64 `json:"-"`
	AppendedMS int64  `json:"-"` // by the clock of the leader; 0: unknown

	Term   uint64  `json:"term"`
	Time   string  `json:"time,omitempty"`  // see wire.RaftEntry
	AtMS   int64   `json:"at_ms,omitempty"` // cluster time of the events
	Lines  []Line  `json:"lines"`           // by position
	Events []Event `json:"events,omitempty"`

	// The entries in files have neither of these.
	Uncommitted    bool `json:"-"`
	EffectsUnknown bool `json:"-"`
}

// Line is a command, or an entry without commands. The first fields are those of wire.RaftEntry.
type Line struct {
	Kind     string `json:"kind"`
	Summary  string `json:"summary,omitempty"`
	Decision string `json:"decision,omitempty"`
	Text     string `json:"text,omitempty"`
	Headline Prefix `json:"headline,omitempty"` // of Text
	Routine  bool   `json:"routine,omitempty"`

	// Transfer: the command is an ordinary step of a transfer; see model.JobSpec.IsTransfer.
	Transfer bool `json:"transfer,omitempty"`

	// The IDs that the command names.
	Jobs    []string `json:"jobs,omitempty"`
	Devices []string `json:"devices,omitempty"`
	Hosts   []string `json:"hosts,omitempty"`

	Requester string  `json:"requester,omitempty"` // for rc why, such as "cleared by ann"
	Change    *Change `json:"change,omitempty"`    // only for administrators
}

// Change is a wire.Change that is stored without what its entry and its line already contain.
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

// Event is an effect of an entry.
type Event struct {
	Kind     EventKind `json:"event,omitempty"`
	Host     string    `json:"host,omitempty"` // follows Kind, see HostEvent
	Job      string    `json:"job,omitempty"`
	Devices  []string  `json:"devices,omitempty"`
	Command  int       `json:"command,omitempty"` // see command.Event
	OfJobs   bool      `json:"of_jobs,omitempty"`
	Text     string    `json:"text,omitempty"`
	Long     string    `json:"long,omitempty"`     // Text with the whole ID of each of several devices
	Headline Prefix    `json:"headline,omitempty"` // of Long if that is set, otherwise of Text
	End      *End      `json:"end,omitempty"`
}

// Prefix is the length of the beginning of a text, in bytes. It saves storing that part twice. Versions up
// to 0.6.0 did not write it.
type Prefix uint

// Of returns the beginning of its text, or "" if it is not known.
func (p Prefix) Of(text string) string {
	if p > Prefix(len(text)) {
		return ""
	}
	return text[:p]
}

// End is a wire.LoggedEnd that is stored without what its event already contains.
type End struct {
	JobID    string `json:"-"`
	Effect   int    `json:"-"`
	State    string `json:"state"`
	Code     string `json:"code"`
	ExitCode *int32 `json:"exit_code,omitempty"`
	Signal   string `json:"signal,omitempty"`
}

// EventKind is what readers distinguish about events. It is "" for all others.
type EventKind string

// The kinds of events.
const (
	Queued        EventKind = "queued"
	Placed        EventKind = "placed"
	Ended         EventKind = "ended"
	Recovered     EventKind = "recovered"
	DeviceChanged EventKind = "device"  // any other step in the history of its devices
	HostChanged   EventKind = "host"    // a step in the history of all devices of the host
	Results       EventKind = "results" // a step in storing the results of a job
	Generation    EventKind = "generation"
)

// Word is a part of a stored entry. A search for words is much faster than decoding.
type Word string

// AnyChange is in each entry with a Change.
const AnyChange Word = `"change":`

// Value returns a word of each entry in which a field or a list has this value.
func Value(text string) Word {
	quoted, _ := json.Marshal(text) // a string cannot fail
	return Word(quoted)
}

// KindPrefix returns a word of each entry with a line whose kind begins like this.
func KindPrefix(kind string) Word { return Word(`"kind":"` + kind) }

// EventOf returns a word of each entry with such an event.
func EventOf(kind EventKind) Word { return `"event":` + Value(string(kind)) }

// HostEvent returns a word of each entry with the event HostChanged for a host.
func HostEvent(host string) Word { return EventOf(HostChanged) + `,"host":` + Value(host) }

// record is a line of a file: "CHECKSUM INDEX APPENDED_MS JSON\n". The checksum covers all that follows it.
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

// encode appends the record of an entry.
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

// parse returns the intact records of a file. They refer to data.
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
