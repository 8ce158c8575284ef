package errorlog

import (
	"slices"
	"strings"
)

// This file reduces logs to the entries that the job's program wrote: a Python traceback becomes one
// entry, and what launchers and libraries add after a failure is dropped.

// lineBytes limits how much of one line is searched. Errors are much shorter.
const lineBytes = 4096

// PlainLines splits logs into lines without colors, keeping the last state of each redrawn line.
func PlainLines(log string) (lines []string) {
	for line := range strings.Lines(log) {
		line = strings.TrimRight(line, " \r\n")
		line = line[strings.LastIndexByte(line, '\r')+1:]
		line = patterns().escape.ReplaceAllString(line[:min(len(line), lineBytes)], "")
		lines = append(lines, strings.TrimRight(line, " "))
	}
	return lines
}

func isIndented(line string) bool {
	return strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t")
}

// entry is a line of output, or an exception.
type entry struct {
	lines   []string   // the line; for an exception, followed by the exceptions that caused it
	trace   *traceback // nil unless the entry is an exception
	symptom bool       // the caller of Fatal knows the line as an error
}

func (e entry) hasSymptom() bool { return e.symptom }

// showsActivity reports whether an entry proves that a program was still running: it shows progress,
// a recovery or another error.
func (e entry) showsActivity() bool {
	line, p := e.lines[0], patterns()
	isError := e.trace != nil || e.hasSymptom() || p.failure.MatchString(line) || p.crash.MatchString(line)
	return isError || p.progress.MatchString(line) || p.recovery.MatchString(line)
}

// traceback describes the frames above an exception.
type traceback struct {
	// rank is the prefix of the traceback's lines, such as "[rank0]: ", or "". torch.distributed
	// adds it only to uncaught exceptions.
	rank string
	// fromTop means that the traceback begins at the program's entry point. The traceback of a
	// caught exception begins at the function that caught it instead.
	fromTop bool
	ignored bool   // Python reported the exception during cleanup, and went on
	link    string // the line that connects it to the previous traceback, or ""

	first, last string // the outermost and the innermost function, with their files
	raises      bool   // the innermost frame is a raise statement
}

const (
	causeLink   = "The above exception was the direct cause"
	contextLink = "During handling of the above exception"
)

func (t *traceback) addFrameLine(line string) {
	m := patterns().frame.FindStringSubmatch(line)
	if m == nil {
		t.raises = t.raises || strings.HasPrefix(strings.TrimSpace(line), "raise ")
		return
	}
	t.last, t.raises = m[1]+" "+m[2], false
	if t.first == "" {
		t.first = t.last
		t.fromTop = t.fromTop || m[2] == "<module>" || m[2] == "_run_module_as_main"
	}
}

// restates reports whether t's exception merely wraps the previous one, so that both describe the
// same failure. If an exception handler fails for another reason, such as in a fallback, the
// previous exception is not what ended the program.
func (t *traceback) restates(previous *traceback) bool {
	reraised := t.link == contextLink && t.raises && t.last == previous.first
	return t.link == causeLink || reraised
}

// parser turns lines into entries.
type parser struct {
	isSymptom func(line string) bool

	entries []entry
	next    traceback  // what is known about the next traceback before its first line
	trace   *traceback // the latest traceback
	// open counts the tracebacks whose exception is still to come. Processes can interleave theirs.
	open      int
	previous  string // the previous line
	inSummary bool   // in the report of torchrun
	dropping  bool   // in the indented lines below a dropped line
}

func parseEntries(lines []string, isSymptom func(string) bool) []entry {
	p := parser{isSymptom: isSymptom}
	for _, line := range lines {
		prefix := patterns().prefix.FindStringSubmatch(line)
		if line = line[len(prefix[0]):]; strings.TrimSpace(line) != "" {
			p.add(prefix[1], line)
			p.previous = line
		}
	}
	return p.entries
}

func (p *parser) add(rank, line string) {
	texts := patterns()
	p.dropping = p.dropping && isIndented(line)
	switch {
	case p.inSummary:
		p.inSummary = !strings.HasPrefix(line, "=====") || strings.Contains(p.previous, "ChildFailedError")
	case strings.Contains(line, "Traceback (most recent call last)"):
		p.beginTraceback(rank, line)
	case strings.HasPrefix(line, causeLink):
		p.next.link = causeLink
	case strings.HasPrefix(line, contextLink):
		p.next.link = contextLink
	case texts.ignored.MatchString(line):
		p.next.ignored = true
	case p.open > 0 && texts.inTraceback.MatchString(line):
		p.trace.addFrameLine(line)
	case p.isException(line):
		p.addException(line)
	case strings.Contains(line, "HYDRA_FULL_ERROR=1 for") && p.trace != nil:
		p.trace.fromTop = true // Hydra hides the outer frames
	case p.dropping, p.isNoise(line):
		p.dropping = p.dropping || texts.warning.MatchString(line)
	default:
		p.addText(line)
	}
}

func (p *parser) beginTraceback(rank, line string) {
	t := p.next
	t.rank = rank
	t.fromTop = strings.HasPrefix(line, "╭") // rich hides the outer frames
	// PyTorch embeds a DataLoader worker's traceback in the main process's error message.
	if strings.HasPrefix(line, "Original") && p.trace != nil {
		t.fromTop = p.trace.fromTop
	}
	p.trace, p.next = &t, traceback{}
	p.open++
}

// dropAfterRankError removes what other ranks wrote between a rank's uncaught exception and the
// launcher's report.
func (p *parser) dropAfterRankError() {
	for i, e := range slices.Backward(p.entries) {
		if e.trace != nil && e.trace.rank != "" {
			p.entries = p.entries[:i+1]
			return
		}
	}
}

func (p *parser) isException(line string) bool {
	followsFrame := p.open > 0 && patterns().inTraceback.MatchString(p.previous)
	return patterns().exception.MatchString(line) || (followsFrame && patterns().anyException.MatchString(line))
}

func (p *parser) addException(line string) {
	e := entry{lines: []string{line}, trace: &traceback{}}
	if p.open > 0 {
		e.trace = p.trace
		p.open--
	}
	p.inSummary = strings.Contains(line, "ChildFailedError")
	if p.inSummary {
		p.dropAfterRankError()
	}
	if e.trace.ignored || patterns().consequence.MatchString(line) {
		return
	}
	for _, earlier := range slices.Backward(p.entries) {
		if earlier.trace == nil {
			continue
		}
		if e.trace.restates(earlier.trace) {
			e.lines = slices.Concat(e.lines, earlier.lines)
		}
		break
	}
	p.entries = append(p.entries, e)
}

func (p *parser) afterException() bool {
	return len(p.entries) > 0 && p.entries[len(p.entries)-1].trace != nil
}

// isNoise reports whether a line can follow a fatal error without being a sign of further work.
func (p *parser) isNoise(line string) bool {
	texts := patterns()
	switch {
	case texts.tool.MatchString(line):
		return true
	case texts.recovery.MatchString(line), texts.crash.MatchString(line):
		return false
	case texts.warning.MatchString(line):
		return true
	case p.isSymptom(line):
		return false
	case texts.bar.MatchString(line): // a bar is drawn once more when its program exits
		return p.afterException()
	}
	return texts.epilogue.MatchString(line)
}

func (p *parser) addText(line string) {
	if p.afterException() {
		// A message that ends with a colon continues on the next line, and so does one that another
		// process interrupted.
		message := &p.entries[len(p.entries)-1].lines[0]
		if strings.HasSuffix(*message, ":") || strings.HasPrefix(line, ": ") {
			*message += " " + line
			return
		}
	}
	p.entries = append(p.entries, entry{lines: []string{line}, symptom: p.isSymptom(line)})
}
