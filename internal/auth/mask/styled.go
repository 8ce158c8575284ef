package mask

import (
	"bytes"
	"slices"
)

const (
	escape = 0x1b
	// maxHeldCodes limits the bytes of control sequences behind the undecided start of a value.
	maxHeldCodes = 64 << 10
	// echoedBytes is about the length of the prefix that all tokens of a service have.
	echoedBytes = 3
)

// Styled is a Stream that also finds values with control sequences inside, such as colours. These stay as they are.
// The zero value masks nothing.
type Styled struct {
	raw, visible Stream
	inside       byte   // escape or '[' inside a sequence, else 0
	held         []byte // what has not been returned, with its sequences
	isText       []bool // for each byte of held
	text, out    []byte
}

// Styled returns the start of a stream. It is not safe for concurrent use.
func (s *Set) Styled() Styled { return Styled{raw: s.Stream(), visible: s.Stream()} }

// Echoes stops holding back the first echoedBytes of a value, so that a person sees each typed letter.
func (m *Styled) Echoes() { m.raw.eager, m.visible.eager = echoedBytes, echoedBytes }

// Next is Stream.Next.
func (m *Styled) Next(part []byte) []byte {
	if m.raw.set == nil {
		return part
	}
	if m.inside != 0 || slices.Contains(m.isText, false) || bytes.IndexByte(part, escape) >= 0 {
		return m.raw.Next(m.add(part)) // the first byte of a value can also end a sequence
	}
	decided := m.addPlain(part)
	if len(m.raw.tail) > 0 || m.raw.set.hasEscape { // else raw would find nothing more
		return m.raw.Next(decided)
	}
	return decided
}

// End is Stream.End.
func (m *Styled) End() []byte {
	m.out = m.out[:0]
	rest := bytes.Clone(m.raw.Next(m.release(m.visible.End())))
	return append(rest, m.raw.End()...)
}

// addPlain is add if neither the part nor held has a sequence. held gets asterisks, which release overwrites.
func (m *Styled) addPlain(part []byte) []byte {
	decided := m.visible.Next(part)
	undecided := len(m.held) + len(part) - len(decided)
	m.held, m.isText = m.held[:0], m.isText[:0]
	for range undecided {
		m.held, m.isText = append(m.held, '*'), append(m.isText, true)
	}
	return decided
}

func (m *Styled) add(part []byte) []byte {
	m.held, m.text, m.out = append(m.held, part...), m.text[:0], m.out[:0]
	for _, b := range part {
		shown := m.shows(b)
		m.isText = append(m.isText, shown)
		if shown {
			m.text = append(m.text, b)
		}
	}
	m.release(m.visible.Next(m.text))
	if len(m.held)-len(m.visible.tail) > maxHeldCodes {
		m.release(m.visible.End())
	}
	return m.out
}

// shows reports whether the next byte is outside of a control sequence.
func (m *Styled) shows(b byte) bool {
	switch {
	case b == escape, m.inside == escape && b == '[':
		m.inside = b
	case m.inside == 0:
		return true
	case b < ' ', b > '?', m.inside == escape && b > '/':
		m.inside = 0
	}
	return false
}

// release moves the decided text and the sequences around it from held to out, which it returns.
func (m *Styled) release(text []byte) []byte {
	n := 0
	for ; n < len(m.held) && (len(text) > 0 || !m.isText[n]); n++ {
		if m.isText[n] {
			m.held[n], text = text[0], text[1:]
		}
	}
	m.out = append(m.out, m.held[:n]...)
	m.held, m.isText = append(m.held[:0], m.held[n:]...), append(m.isText[:0], m.isText[n:]...)
	return m.out
}
