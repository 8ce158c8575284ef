package pipformat

import (
	"bufio"
	"cmp"
	"io"
	"strings"
)

// maxHeaders limits the bytes that ReadMetadata reads. Headers that include a license text reach
// about 100 KB.
const maxHeaders = 4 << 20

// Metadata contains the headers of a METADATA or PKG-INFO file. They are not validated.
type Metadata struct {
	Name     string   // not normalized
	Version  string   // without a leading "v"
	Requires []string // the values of Requires-Dist
	Python   string   // the value of Requires-Python
}

// ReadMetadata reads the headers up to the empty line before the description. As in pip, the first
// name and version count. After an error, it returns what it has read. buffer is scratch space, and
// can be nil.
func ReadMetadata(r io.Reader, buffer []byte) (m Metadata, err error) {
	lines := bufio.NewScanner(io.LimitReader(r, maxHeaders))
	lines.Buffer(buffer, maxHeaders)
	for lines.Scan() && len(lines.Bytes()) > 0 {
		key, value, _ := strings.Cut(lines.Text(), ":")
		value = strings.TrimSpace(value)
		switch {
		case strings.EqualFold(key, "Name"):
			m.Name = cmp.Or(m.Name, value)
		case strings.EqualFold(key, "Version"):
			m.Version = cmp.Or(m.Version, strings.TrimPrefix(value, "v"))
		case strings.EqualFold(key, "Requires-Python"):
			m.Python = value
		case strings.EqualFold(key, "Requires-Dist"):
			m.Requires = append(m.Requires, value)
		}
	}
	return m, lines.Err()
}
