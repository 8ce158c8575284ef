package web

const (
	maxDigits   = 4  // of a number in a control sequence; a screen is smaller
	maxSequence = 64 // bytes of a control sequence
)

// controls removes the control sequences that the converter must not receive. Any user can print them, and a
// panic in the converter would end the controller:
//
//   - numbers that overflow the position of its cursor
//   - saved positions
//   - control strings, such as titles and images, which it stores until they end
type controls struct {
	state          byte // 0, or the byte that has begun the current sequence
	digits, length int  // of the current number and sequence
}

// filter returns the bytes that are safe. A sequence can begin in one call and end in a later one.
func (c *controls) filter(p []byte) []byte {
	out := make([]byte, 0, len(p)+1)
	for _, b := range p {
		if c.keep(b, &out) {
			out = append(out, b)
		}
	}
	return out
}

func (c *controls) keep(b byte, out *[]byte) bool {
	const escape = '\x1b'
	switch c.state {
	case escape:
		c.state = 0
		switch b {
		case escape:
			c.state = escape
			return false
		case '7', '8', '\\':
			return false
		case ']', '_', 'P', '^', 'X':
			c.state = ']'
			return false
		case '[':
			c.state, c.digits, c.length = '[', 0, 0
		}
		*out = append(*out, escape)
		return true
	case '[':
		return c.parameter(b)
	case ']': // also ends with the line, so that one without an end hides little
		switch b {
		case escape:
			c.state = escape
		case '\a':
			c.state = 0
		case '\n':
			c.state = 0
			return true
		}
		return false
	}
	if b == escape {
		c.state = escape
		return false
	}
	return true
}

// parameter processes a byte of a sequence that has begun with ESC [.
func (c *controls) parameter(b byte) bool {
	switch {
	case b == '\x1b':
		c.state = b
		return false
	case b >= '0' && b <= '9':
		c.digits++
	case b == ';', b == '?':
		c.digits = 0
	default:
		c.state = 0
		return true
	}
	c.length++
	return c.digits <= maxDigits && c.length <= maxSequence
}
