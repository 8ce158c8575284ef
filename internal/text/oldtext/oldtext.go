package oldtext

import (
	"regexp"
	"strings"
	"sync"
)

var (
	// gpuUUID matches the UUID of a GPU or of a MIG instance in the detail of a fault, with the words
	// that only introduce it.
	gpuUUID = pattern(`\b(GPU )?(GPU|MIG|AMD)-[0-9a-f]{4,}[-/0-9a-z]*( of [\w.-]*\w)?`)
	// pciAddress matches the place of a missing card, which differs for each one.
	pciAddress = pattern(` \(it was at PCI address [^)]*\)`)
)

// pattern compiles at the first use, because rc starts for each command.
func pattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// Cause returns cause if it is set. Otherwise it returns the detail of a fault without what differs
// between GPUs, see model.Fault.Cause.
func Cause(cause, detail string) string {
	if cause != "" {
		return cause
	}
	if !gpuUUID().MatchString(detail) {
		return detail
	}
	first, _, _ := strings.Cut(detail, "; ")
	return pciAddress().ReplaceAllString(gpuUUID().ReplaceAllString(first, "the GPU"), "")
}

// Stop returns the fields StoppedBy and StopReason for the Reason of a stopped service.
func Stop(text string) (by, reason string) {
	rest, found := strings.CutPrefix(text, "stopped by ")
	if !found {
		return "", ""
	}
	by, reason, _ = strings.Cut(rest, `: "`)
	return by, strings.TrimSuffix(reason, `"`)
}

// Headline returns headline if it is set. Otherwise it returns who did what in a sentence of the
// journal or of a status: it cuts off reasons, notes and names of jobs, which are free text.
func Headline(headline, sentence string) string {
	if headline != "" {
		return headline
	}
	for _, mark := range []string{": ", " (", "; ", " now has "} {
		sentence, _, _ = strings.Cut(sentence, mark)
	}
	const upToState = 4 // "service NAME has failed"
	if words := strings.Fields(sentence); len(words) > upToState && words[0] == "service" {
		return strings.Join(words[:upToState], " ")
	}
	return sentence
}
