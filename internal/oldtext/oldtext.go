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
	// aboutDevices matches the message of a problem of devices, after their names.
	aboutDevices = pattern(`(?s) (?:is|are|may be) (?:out of service: |faulty: |used outside rc by )(.*)`)
	// returnNote is the end of that message if the devices return by themselves.
	returnNote = pattern(`; \w+ returns by itself[^;]*$`)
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

// ProblemCause returns cause if it is set. Otherwise it returns the cause in the message of a problem of
// devices, or "" if that has an unknown form.
func ProblemCause(cause, message string) string {
	if cause != "" {
		return cause
	}
	if m := aboutDevices().FindStringSubmatch(message); m != nil {
		return Cause("", returnNote().ReplaceAllString(m[1], ""))
	}
	return ""
}

// deviceChanges contains the values of wire.DeviceChange by the words that follow the ID of a device.
var deviceChanges = map[string]string{
	"was taken out of service":    "device_quarantined",
	"is no longer in quarantine":  "device_cleared", // 0.3.0 to 0.5.0
	"is no longer out of service": "device_cleared",
	"returned to service":         "device_returned",
	"was removed":                 "device_removed",
}

// DeviceChange contains the fields of wire.StatusChange for a device.
type DeviceChange struct{ Code, Device, Cause string }

// Change returns the fields for the message of a change, or none if it is not about a device.
func Change(message string) DeviceChange {
	id, text, _ := strings.Cut(message, " ")
	what, reason, _ := strings.Cut(text, ": ")
	if code, known := deviceChanges[what]; known {
		return DeviceChange{Code: code, Device: id, Cause: Cause("", reason)}
	}
	return DeviceChange{}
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

// AboutHold corrects a reason for waiting in which an older controller calls a hold a job.
func AboutHold(message, id string) string {
	return strings.Replace(message, "with job "+id, "with hold "+id, 1)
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
