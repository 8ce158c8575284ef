package mask

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
)

// MinBytes is the length of the shortest value that is masked. Shorter ones would match ordinary text.
const MinBytes = 8

// The search reads only one gram in each stride of the data. That finds each value, because an occurrence
// contains a whole stride of consecutive grams. The table has the last grams of each value, because the tokens of
// a service begin alike. So the speed depends mostly on the length of the shortest value.
const (
	gramBytes = 4
	// maxStride limits the comparisons for one gram. Above it, the search is as fast as the memory.
	maxStride = 32
	// filterBits keeps false hits, each a wrong prediction of a branch, below 4 % for 64 values.
	filterBits = 16
	bucketBits = 10
)

// Set is some values to mask. A nil *Set has none. It is safe for concurrent use.
type Set struct {
	values  [][]byte
	stride  int
	filter  [1 << filterBits]uint8 // 1 for the hash of each place
	buckets [1 << bucketBits]int32 // the first place of each; 0: none
	places  []place                // the first one is not used

	hasEscape bool // in one of the values
}

// place is where a value has a gram.
type place struct {
	gram   uint32
	next   int32 // in the same bucket; 0: none
	offset int
	toLast int    // bytes from the gram to the last gram of the value
	last   uint32 // that gram
	value  []byte
}

// hash is Knuth's multiplicative hash, with some number of bits.
func hash(gram uint32, bits int) uint32 { return gram * 0x9e3779b1 >> (32 - bits) }

// New returns the set of those values and lines of values that have at least MinBytes; nil if there
// are none. It also finds them with the white space that programs leave of them: a value that was
// read from a file often ends with a line end, which a shell removes, and srun labels each line.
func New(values []string) *Set {
	var forms []string
	for _, value := range values {
		if len(strings.TrimSpace(value)) < MinBytes {
			forms = append(forms, value)
			continue
		}
		lines := strings.FieldsFunc(value, func(r rune) bool { return r == '\n' || r == '\r' })
		for _, part := range append(lines, value) {
			part = strings.TrimSpace(part)
			forms = append(forms, part, echoed(part))
		}
	}
	return exact(forms)
}

// echoed returns what echo $NAME prints for a value.
func echoed(value string) string {
	return strings.Join(strings.FieldsFunc(value, func(r rune) bool { return r == ' ' || r == '\t' || r == '\n' }), " ")
}

// exact is New for only the values as they are.
func exact(values []string) *Set {
	values = slices.DeleteFunc(slices.Clone(values), func(value string) bool { return len(value) < MinBytes })
	if len(values) == 0 {
		return nil
	}
	slices.Sort(values)
	s := &Set{stride: maxStride, places: make([]place, 1)}
	for _, value := range slices.Compact(values) {
		s.values = append(s.values, []byte(value))
		s.hasEscape = s.hasEscape || strings.IndexByte(value, escape) >= 0
		s.stride = min(s.stride, len(value)-gramBytes+1)
	}
	for _, value := range s.values {
		last := binary.LittleEndian.Uint32(value[len(value)-gramBytes:])
		for i := range s.stride {
			offset := len(value) - gramBytes - i
			gram := binary.LittleEndian.Uint32(value[offset:])
			s.filter[hash(gram, filterBits)] = 1
			first := &s.buckets[hash(gram, bucketBits)]
			s.places = append(s.places, place{gram: gram, next: *first, offset: offset, toLast: i, last: last, value: value})
			*first = int32(len(s.places) - 1)
		}
	}
	return s
}

// Text returns a text with asterisks in place of the values.
func (s *Set) Text(text string) string {
	if s == nil {
		return text
	}
	data := []byte(text)
	cover(data, s.find(nil, data))
	return string(data)
}

// span is a range of bytes, without to.
type span struct{ from, to int }

// find appends the occurrences in data to spans, in no order. It changes no byte, because they may overlap.
func (s *Set) find(spans []span, data []byte) []span {
	for at := s.nextHit(data, 0); at >= 0; at = s.nextHit(data, at+s.stride) {
		gram := binary.LittleEndian.Uint32(data[at:])
		for i := s.buckets[hash(gram, bucketBits)]; i != 0; i = s.places[i].next {
			p := &s.places[i]
			from := at - p.offset
			to := from + len(p.value)
			if p.gram != gram || from < 0 || to > len(data) {
				continue
			}
			if data[to-1] == p.value[len(p.value)-1] && bytes.Equal(data[from:to], p.value) {
				spans = addSpan(spans, span{from, to})
			}
		}
	}
	return spans
}

// nextHit returns the first of the offsets at, at+stride, … that has a gram of a value, followed by the end of
// that value; -1 if there is none. Nearly all time is spent here. The loop calls nothing, so it stays in registers.
//
//go:noinline
func (s *Set) nextHit(data []byte, at int) int {
	for stride, last := s.stride, len(data)-gramBytes; at <= last; at += stride {
		gram := binary.LittleEndian.Uint32(data[at : at+gramBytes : at+gramBytes])
		if s.filter[hash(gram, filterBits)] == 0 {
			continue
		}
		for i := s.buckets[hash(gram, bucketBits)]; i != 0; {
			p := &s.places[i]
			if end := at + p.toLast; end <= last && binary.LittleEndian.Uint32(data[end:end+gramBytes:end+gramBytes]) == p.last && p.gram == gram {
				return at
			}
			i = p.next
		}
	}
	return -1
}

// addSpan appends a span, or joins it with the last one, so that a run of one byte gives only one.
func addSpan(spans []span, s span) []span {
	if n := len(spans); n > 0 && s.from <= spans[n-1].to && spans[n-1].from <= s.to {
		spans[n-1] = span{min(s.from, spans[n-1].from), max(s.to, spans[n-1].to)}
		return spans
	}
	return append(spans, s)
}

const asterisks = "****************************************************************"

func cover(data []byte, spans []span) {
	for _, s := range spans {
		for at := s.from; at < s.to; {
			at += copy(data[at:s.to], asterisks)
		}
	}
}

// undecided returns the offset of the longest end of data with which a longer value begins, or else len(data).
func (s *Set) undecided(data []byte) int {
	first := len(data)
	for _, value := range s.values {
		for at := max(len(data)-len(value)+1, 0); at < first; at++ {
			skip := bytes.IndexByte(data[at:first], value[0])
			if skip < 0 {
				break
			}
			if at += skip; bytes.HasPrefix(value, data[at:]) {
				first = at
			}
		}
	}
	return first
}

// Stream masks data that arrives in parts. It holds back only an end with which a value begins, until later data
// decides. There is no timeout: it would show the start of a value that a program writes slowly. The zero value
// masks nothing.
type Stream struct {
	set    *Set
	tail   []byte // the undecided end, without asterisks
	passed int    // bytes of tail that were returned already, because they are asterisks in any case
	eager  int    // a tail up to this length is returned, too
	joined []byte
	spans  []span
}

// Stream returns the start of a stream. It is not safe for concurrent use.
func (s *Set) Stream() Stream { return Stream{set: s} }

// Next adds a part, which it may overwrite, and returns the bytes that are decided now. These are valid until
// the next call.
func (m *Stream) Next(part []byte) []byte {
	if m.set == nil {
		return part
	}
	if len(m.tail) > 0 {
		m.joined = append(append(m.joined[:0], m.tail...), part...)
		part = m.joined
	}
	return m.decide(part, m.set.undecided(part))
}

// End returns the bytes that are held back, at the end of the stream.
func (m *Stream) End() []byte {
	if len(m.tail) == 0 {
		return nil
	}
	m.joined = append(m.joined[:0], m.tail...)
	return m.decide(m.joined, len(m.joined))
}

// decide masks data, which begins with the tail, and makes the bytes from an offset on the new tail.
func (m *Stream) decide(data []byte, undecided int) []byte {
	m.tail = append(m.tail[:0], data[undecided:]...)
	m.spans = m.set.find(m.spans[:0], data)
	cover(data, m.spans)
	from := m.passed
	to := max(from, undecided)
	if len(m.tail) <= m.eager {
		to = len(data)
	}
	for to < len(data) && data[to] == '*' {
		to++
	}
	m.passed = to - undecided
	return data[from:to]
}

// LikelySecrets returns the values of those variables, given as NAME=VALUE, whose names are usual for secrets.
// The token of a job is left out, because it has a mask of its own.
func LikelySecrets[T string | []byte](environ []T) (values []string) {
	for _, pair := range environ {
		name, value, _ := strings.Cut(string(pair), "=")
		if IsSecretName(name) && name != "RC_JOB_TOKEN" {
			values = append(values, value)
		}
	}
	return values
}

// IsSecretName reports whether the name of a variable is usual for a secret.
func IsSecretName(name string) bool {
	ends := func(suffix string) bool { return strings.HasSuffix(strings.ToUpper(name), suffix) }
	return slices.ContainsFunc([]string{"TOKEN", "KEY", "SECRET", "PASSWORD"}, ends)
}
