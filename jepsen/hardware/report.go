package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"strings"
	"time"

	"rcd/internal/text/textfmt"
)

type verdict string

const (
	passed  verdict = "ok"
	failed  verdict = "FAILED"
	skipped verdict = "skipped"
)

// result is the end of a check. text says what the check saw, or why it failed or was skipped.
type result struct {
	verdict verdict
	text    string
}

const (
	nameWidth = 18
	lineWidth = 80
	// maxText keeps the report short if a program has printed a stack trace.
	maxText = 600
)

// report prints each result as soon as it is known.
type report struct {
	out   io.Writer
	count map[verdict]int
	begun time.Time
}

func newReport(out io.Writer, c *cluster) *report {
	r := &report{out: out, count: map[verdict]int{}, begun: time.Now()}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	user := "without root"
	if os.Geteuid() == 0 {
		user = "as root"
	}
	r.printf("%s, %s\n", c.version(), user)
	r.printf("%s, %d MiB, driver %s\n", c.gpu.model, c.gpu.totalMiB, c.gpu.driver)
	// A kernel's suffix can name the machine on which it was built.
	r.printf("Linux %s on %s\n\n", regexp.MustCompile(`^[\d.]*`).Find(kernel), runtime.GOARCH)
	return r
}

// printf ignores errors, because a closed stdout must not end a check halfway.
func (r *report) printf(format string, args ...any) { _, _ = fmt.Fprintf(r.out, format, args...) }

func (r *report) add(name string, res result) {
	r.count[res.verdict]++
	line := fmt.Sprintf("%-8s%-*s", res.verdict, nameWidth, name)
	indent := len(line)
	for word := range strings.FieldsSeq(textfmt.Ellipsis(res.text, maxText)) {
		if len(line) > indent && len(line)+1+len(word) > lineWidth {
			r.printf("%s\n", line)
			line = strings.Repeat(" ", indent)
		}
		line += " " + word
	}
	r.printf("%s\n", line)
}

func (r *report) finish() {
	r.printf("\n%d passed, %d failed, %d skipped, in %.0f s\n", r.count[passed], r.count[failed], r.count[skipped], time.Since(r.begun).Seconds())
}

var (
	uuids     = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)
	addresses = regexp.MustCompile(`\b\d{1,3}(\.\d{1,3}){3}\b|[[:xdigit:]:]*::[[:xdigit:]:]+\b|\b([[:xdigit:]]{1,4}:){7}[[:xdigit:]]{1,4}\b`)
	// paths can contain the name of a user or a project.
	paths = regexp.MustCompile(`(^|[^\w/])/[^\s"',;)]+`)
)

// anonymize removes what identifies a machine or its users from the messages of other programs.
func anonymize(text string) string {
	text = uuids.ReplaceAllString(text, "UUID")
	text = addresses.ReplaceAllString(text, "ADDRESS")
	text = paths.ReplaceAllString(text, "${1}PATH")
	name, _ := os.Hostname()
	if short, _, _ := strings.Cut(name, "."); short != "" {
		text = regexp.MustCompile(`\b`+regexp.QuoteMeta(short)+`(\.[\w-]+)*`).ReplaceAllString(text, "HOST")
	}
	return text
}

// tail returns the end of a log. It anonymizes the log first, because half a name would not be recognized.
func tail(log string) string {
	log = anonymize(log)
	return log[max(0, len(log)-maxText/2):]
}
