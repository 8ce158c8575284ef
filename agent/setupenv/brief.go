package setupenv

import (
	"bytes"
	"io"
	"regexp"
	"sync"
	"time"
)

const (
	// progressEvery is how often a build that prints only packageLines shows the latest one.
	progressEvery = 3 * time.Second
	// contextLines is how many omitted lines precede an error, to show which package caused it.
	contextLines = 8
	// maxPartial limits the bytes of an unfinished line that are held back.
	maxPartial = 4 << 10
)

var (
	// packageLine matches what installers print for each package when nothing goes wrong.
	packageLine = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?:` +
			` [-+~] [\w.-]+(?:==| @ )\S| *(?:Downloading|Downloaded) \S+(?: \([\d.]+ ?\w+\))?\s*$|` + // uv and pip
			`Collecting [\w./-]+\S*(?: \(from .*)?\s*$|Requirement already satisfied: |Installing collected packages: | *Using cached \S| +━+ |` + // pip
			` +(?:Attempting uninstall: |Found existing installation: |Uninstalling \S+:|Successfully uninstalled )|` +
			`  - (?:Installing|Updating|Downgrading|Removing) \S+ \([^)]*\)\s*$|` + // Poetry
			`  [-+] \S+ +\S+ +\S+ +\S+ +(?:Cached|[\d.]+ ?[kMG]?B)\s*$|(?:Linking|Unlinking) \S+-\S+-\S+\s*$|` + // mamba
			`    \S+ *\| +\S+ +[\d.]+ [KMG]?B\b|  \S+ +\S+::\S+\s*$)`) // conda
	})
	// sourceLine matches the download of a source archive. If its build fails, older versions of pip
	// name the package nowhere else.
	sourceLine = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^ +(?:Downloading|Using cached) \S+\.(?:tar\.\w+|zip)\s`)
	})
	// pinLine matches a line of mamba's list of pinned packages. It applies only under that heading,
	// because conda's errors list packages in the same way.
	pinLine   = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(?:  - \S+)?\s*$`) })
	errorLine = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)^\W*(?:error|fatal|critical|traceback)\b`) })
)

// brief passes on the output of a build's command without its packageLines. It ignores errors of its
// writer, so that a build does not depend on its log.
type brief struct {
	to     io.Writer
	done   chan struct{}
	ticker sync.WaitGroup

	mu      sync.Mutex // guards the fields below, and writing to to
	partial []byte     // the start of a line
	midLine bool       // the start of the current line has been passed on
	inPins  bool       // in a list of pins
	omitted [][]byte   // the last lines since anything was passed on
	passed  bool       // anything was passed on since the last tick
}

// newBrief returns a writer that the caller must close.
func newBrief(to io.Writer) *brief {
	b := &brief{to: to, done: make(chan struct{})}
	b.ticker.Go(func() {
		for ticks := time.Tick(progressEvery); ; {
			select {
			case <-ticks:
				b.showProgress()
			case <-b.done:
				return
			}
		}
	})
	return b
}

func (b *brief) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for piece := range bytes.Lines(p) {
		line := append(b.partial, piece...)
		b.partial = nil
		isWhole := bytes.HasSuffix(line, []byte("\n"))
		switch {
		case b.midLine:
			b.pass(line)
		case !isWhole && len(line) < maxPartial && !bytes.Contains(line, []byte("\r")): // uv writes a line in pieces
			b.partial = line
		case string(line) == "Pinned packages:\n", b.inPins && pinLine().Match(line):
			b.inPins = true
		case isWhole && packageLine().Match(line) && !sourceLine().Match(line):
			b.omitted = append(b.omitted[max(len(b.omitted)+1-contextLines, 0):], line)
		case errorLine().Match(line):
			b.pass(bytes.Join(append(b.omitted, line), nil))
		default:
			b.pass(line)
		}
	}
	return len(p), nil
}

func (b *brief) pass(text []byte) {
	if len(text) > 0 {
		_, _ = b.to.Write(text)
		b.omitted, b.inPins, b.passed = nil, false, true
		b.midLine = !bytes.HasSuffix(text, []byte("\n"))
	}
}

// showProgress passes on what is held back, if the log has been silent since the last call.
func (b *brief) showProgress() {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.passed:
	case len(b.omitted) > 0:
		b.pass(b.omitted[len(b.omitted)-1])
	default: // such as "Solving environment: "
		b.pass(b.partial)
		b.partial = nil
	}
	b.passed = false
}

func (b *brief) close() {
	close(b.done)
	b.ticker.Wait()
	b.pass(b.partial)
}
