package script

import (
	"io"
	"os"
	"path/filepath"
	"strings"
)

// maxHead is how much of a script is read, in bytes. That is enough for a warning.
const maxHead = 64 << 10

// Path returns the local path of the file, for a command that starts in the local directory dir.
func (c Call) Path(dir string) string {
	file := Join(c.Dir, c.File)
	if filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(dir, file)
}

// Head returns the beginning of the file, or "" if it is no regular file of this machine. dir is as
// for Path. stdin may be nil; its offset does not change.
func (c Call) Head(dir string, stdin *os.File) string {
	if c.File == Stdin {
		return head(stdin)
	}
	if info, err := os.Stat(c.Path(dir)); err != nil || !info.Mode().IsRegular() { // opening a FIFO would block
		return ""
	}
	f, err := os.Open(c.Path(dir))
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	return head(f)
}

func head(f *os.File) string {
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, maxHead)) // a part is enough
	return string(text)
}

// EncodingProblem returns why a shell misreads a text and what to do, to follow the name of the
// script; or "", also for a binary file. file is the word for the script in the advised command.
func EncodingProblem(text, file string) string {
	first, _, _ := strings.Cut(text, "\n")
	switch {
	case strings.HasPrefix(text, "\ufeff"):
		return "begins with a byte order mark, which hides its #! line; save it as UTF-8 without BOM, or run: dos2unix " + file
	case strings.HasPrefix(text, "\xff\xfe"), strings.HasPrefix(text, "\xfe\xff"):
		return "is in UTF-16, which no shell reads; save it as UTF-8 with Unix line ends (LF)"
	case strings.Contains(text, "\x00"):
		return ""
	case strings.Contains(text, "\r\n"):
		return "has Windows line ends (CRLF); save it with Unix line ends (LF), or run: dos2unix " + file
	case strings.Contains(first, "\r"):
		return "has the line ends of old Macs (CR); save it with Unix line ends (LF), or run: mac2unix " + file
	}
	return ""
}
