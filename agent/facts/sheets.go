package facts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
)

const (
	// maxSheets limits all sheets of a host in bytes, like the lease table.
	maxSheets = 64 << 10
	// maxSheetFile limits the size of a file, in bytes.
	maxSheetFile = 1 << 20

	sheetsEvery   = 15 * time.Second
	sheetsTimeout = 5 * time.Second
)

// sheets are the usage sheets on disk, by device; "" is the host.
type sheets struct {
	dir     string
	bodies  map[string]string // "" : there is none; missing: it cannot be read
	notices map[string]string // why a sheet is not published, or was shortened
}

// path returns the file of one sheet.
func (s sheets) path(name string) string {
	if name == "" {
		return filepath.Join(s.dir, "host.md")
	}
	return filepath.Join(s.dir, "host.d", name+".md")
}

// readSheets reads the sheets of the host and its devices. If they exceed the limit of the lease
// table, the longest ones are cut to the same length and end with a notice.
func readSheets(dir string, devices []string) sheets {
	s := sheets{dir: dir, bodies: map[string]string{}, notices: map[string]string{}}
	for _, name := range append([]string{""}, devices...) {
		text, err := readSheet(s.path(name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			s.notices[name] = "not published, the last one stays: " + err.Error()
			continue
		}
		s.bodies[name] = text
	}
	room := sort.Search(maxSheets+1, func(length int) bool {
		total := 0
		for _, text := range s.bodies {
			total += min(len(text), length)
		}
		return total > maxSheets
	}) - 1
	for name, text := range s.bodies {
		if len(text) > room {
			s.bodies[name], s.notices[name] = cut(text, room), "too long, so its end is cut; shorten it"
		}
	}
	return s
}

// cut returns a sheet in room bytes: complete lines, unless that would omit half of it, and a notice
// about the omitted rest.
func cut(text string, room int) string {
	notice := fmt.Sprintf("[cut: the file has %d bytes, the sheets of a host 64 KiB in all]\n", len(text))
	if len(notice)+1 > room { // there are too many sheets for a notice in each
		return textfmt.Bytes(text, room)
	}
	text = textfmt.Bytes(text, room-len(notice)-1)
	if line := strings.LastIndexByte(text, '\n'); line > len(text)/2 {
		return text[:line+1] + notice
	}
	return text + "\n" + notice
}

// readSheet returns a sheet, or an error with the next step.
func readSheet(path string) (string, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return "", fmt.Errorf("read usage sheet: %w", err)
	case !info.Mode().IsRegular():
		return "", errors.New("it is not a regular file; write the text into a file")
	case info.Size() > maxSheetFile:
		return "", fmt.Errorf("it has %d bytes; shorten it", info.Size())
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read usage sheet: %w", err)
	}
	return textfile.Text(data)
}
