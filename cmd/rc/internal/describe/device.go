package describe

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// PrintDevice prints the details of a device; now is the current time.
func PrintDevice(w io.Writer, d *wire.Describe, now time.Time, wide bool) error {
	holder := "no holder"
	if d.JobID != "" {
		name := human.WithNote(textfmt.Owned(d.Holder, d.Kind, d.JobID), d.Reason)
		holder = fmt.Sprintf("in use by %s for %s", human.Clean(name), human.Duration(time.Duration(d.ElapsedSeconds)*time.Second))
	}
	_, _ = fmt.Fprintf(w, "%s  %s\n%s\nlast heartbeat %s\n", human.Clean(d.Device.ID), deviceState(d.DeviceView), holder, lastContact(d.LastContactUnknown, human.SecondsAgo(d.HeartbeatAgeSeconds)))
	if percent := deviceUtilization(d.DeviceView); percent != "" {
		_, _ = fmt.Fprintf(w, "utilization %s\n", percent)
	}
	if used := usedMemory(d.DeviceView); used != "" {
		_, _ = fmt.Fprintf(w, "memory in use %s\n", used)
	}
	if text := claimText(&d.DeviceView, now); text != "" {
		_, _ = fmt.Fprintln(w, text)
	}
	if d.ReservedFor != "" {
		_, _ = fmt.Fprintf(w, "reserved for %s, which needs several devices\n", human.Clean(d.ReservedFor))
	}
	if d.Drain != nil {
		_, _ = fmt.Fprintf(w, "%s\nno new jobs start on its host; resume with: rc undrain %s\n", human.Clean(DrainNote(d.Drain, human.Whole)), d.Device.Host)
	}
	if d.Through != "" {
		_, _ = fmt.Fprintf(w, "its host reaches the leader only through controller %s; check the network between the host and the leader\n", human.Clean(d.Through))
	}
	if d.Suspect != "" {
		_, _ = fmt.Fprintf(w, "may be faulty: %s\nuntil a job succeeds on it, it is assigned only if no other device is free\nafter a failure, that user's queued jobs avoid it for 5 minutes\nreset it with: rc clear %s\n", human.Clean(d.Suspect), d.Device.ID)
	}
	if d.MaxRuntimeSeconds != 0 {
		_, _ = fmt.Fprintf(w, "its jobs have a time limit of at most %s\n", model.Seconds(d.MaxRuntimeSeconds))
	}
	if d.PartOf != "" {
		_, _ = fmt.Fprintf(w, "as a part of %s, it runs only jobs that use --vram or name it with -d\n", human.Clean(d.PartOf))
	}
	if d.Display {
		_, _ = fmt.Fprintln(w, "as a display GPU, it runs only jobs that name it with -d or select its model")
	}
	if d.UsedOutside != "" {
		rule := "it is assigned only if no other device is free"
		if d.Full {
			rule = "over half of its memory is in use, so it runs only jobs that name it with -d"
		}
		_, _ = fmt.Fprintf(w, "%s\n%s\n", human.Clean(OutsideNote(d.UsedOutside, human.Whole)), rule)
	}
	if d.Group != "" {
		others := ""
		if d.Foreign {
			others = " (you are not a member)"
		}
		_, _ = fmt.Fprintf(w, "its host belongs to group %s%s; see: rc group\n", human.Clean(d.Group), others)
	}
	if d.Account == string(model.AccountShared) {
		_, _ = fmt.Fprintln(w, wire.SharedAccountNote)
	}
	printQuarantine(w, d)
	if len(d.Labels) > 0 {
		_, _ = fmt.Fprintln(w, "\nLABELS")
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		for _, l := range d.Labels {
			_, _ = fmt.Fprintf(t, "  %s\t%s\t%s\n", human.Clean(l.Key+"="+l.Value), l.Source, human.SecondsAgo(d.LabelAgeSeconds[l.Key+"/"+l.Source]))
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	printSheet(w, d.HostSheet, true, d.HostSheetAgeSeconds)
	printSheet(w, d.Sheet, d.SheetIsHostWide, d.SheetAgeSeconds)
	if len(d.RecentJobs) == 0 {
		return nil
	}
	_, _ = fmt.Fprintln(w, "\nRECENT JOBS")
	recent := JobListing(now)
	recent.Columns = slices.DeleteFunc(recent.Columns, func(c table.Column[wire.Job]) bool {
		return c.Heading == "DEVICE" // the same for all
	})
	err := recent.Table(w, d.RecentJobs, wide)
	if d.MoreJobs {
		_, _ = fmt.Fprintf(w, "older jobs: rc jobs --all --device %s\n", human.Clean(d.Device.ID))
	}
	return err
}

// printQuarantine prints why a device is not in service, and how it can return.
func printQuarantine(w io.Writer, d *wire.Describe) {
	if d.NotDeclared {
		_, _ = fmt.Fprintln(w, "not in service: no longer declared by its host")
	}
	if d.QuarantineReason == "" {
		return
	}
	reason := d.QuarantineReason
	if d.QuarantineCategory != "" && d.QuarantineCategory != reason {
		reason = d.QuarantineCategory + ": " + reason
	}
	_, _ = fmt.Fprintf(w, "out of service: %s\n", human.Clean(reason))
	if d.ProofDetail != "" {
		_, _ = fmt.Fprintf(w, "last check by its host: %s\n", human.Clean(d.ProofDetail))
	}
	if needsRepair := d.QuarantineCategory == "fault" || d.QuarantineCategory == "unrecorded"; needsRepair && !d.ReturnsByItself {
		printRepair(w, d)
		return
	}
	window := human.Duration(time.Duration(d.RecoveryWindowSeconds) * time.Second)
	switch {
	case d.ManualClear:
		_, _ = fmt.Fprintf(w, "its host requires a manual return to service: rc clear %s\n", d.Device.ID)
	case d.ReturnsByItself:
		_, _ = fmt.Fprintln(w, "it returns to service automatically once this is fixed")
	case d.RecoveryWindowSeconds == 0: // the controller could not read the history of recoveries
	case d.RecoveriesRemaining == 0:
		_, _ = fmt.Fprintf(w, "recovered automatically %d times within %s; now return it to service with: rc clear %s\n", len(d.Recoveries), window, d.Device.ID)
	default:
		_, _ = fmt.Fprintf(w, "recovers automatically when its host reports that no process is left; %d more times within %s\n", d.RecoveriesRemaining, window)
	}
}

// xidNumber matches an XID in the detail of a fault. Agents report the number only in that text,
// so use it only to choose advice.
var xidNumber = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\bXID \d+`) })

// printRepair prints the steps for a device that needs an operator. rc clear comes last, because
// it repairs nothing.
func printRepair(w io.Writer, d *wire.Describe) {
	const fallenOffTheBus = "XID 79"
	id := human.Clean(d.Device.ID)
	host, _ := model.SplitDeviceID(id)
	readLog := "first read the driver's messages on " + host + ": sudo dmesg | grep NVRM"
	var steps []string
	switch xids := xidNumber().FindAllString(d.QuarantineReason, -1); {
	case slices.Contains(xids, fallenOffTheBus):
		steps = []string{
			readLog,
			"let the host's other jobs finish: rc drain " + host,
			"then reboot the host, and check the GPU's power and cooling",
		}
	case len(xids) > 0:
		steps = []string{readLog, "then reset the GPU, or drain and reboot the host; replace the GPU if the error recurs"}
	case d.QuarantineCategory == "unrecorded":
		steps = []string{"first check on " + host + " that the device is idle and works"}
	default:
		steps = []string{"first fix the cause on " + host + "; its agent logs the details: journalctl -u rcd-agent"}
	}
	_, _ = fmt.Fprintf(w, "%s\nrepair guide: docs/operate/repair-host.md\n", strings.Join(steps, "\n"))
	_, _ = fmt.Fprintf(w, "only after the repair, return it to service with: rc clear %s\n", id)
}

// printSheet prints a usage sheet and keeps its line breaks.
func printSheet(w io.Writer, sheet string, ofHost bool, ageSeconds *int64) {
	if sheet == "" {
		return
	}
	note := "device note"
	if ofHost {
		note = "host-wide note"
	}
	if ageSeconds != nil {
		note += ", updated " + human.SecondsAgo(*ageSeconds)
	}
	_, _ = fmt.Fprintf(w, "\nUSAGE SHEET  %s\n", note)
	for line := range strings.SplitSeq(strings.TrimRight(sheet, "\n"), "\n") {
		_, _ = fmt.Fprintln(w, strings.TrimRight("  "+human.Clean(strings.TrimSuffix(line, "\r")), " "))
	}
}

// DrainNote describes the drain of a host; show is brief or whole.
func DrainNote(d *wire.Drain, show func(string) string) string {
	return strings.TrimSuffix("drained: "+show(d.Reason), ": ")
}

// OutsideNote describes a device that a process without a lease uses; show is brief or whole.
func OutsideNote(process string, show func(string) string) string {
	return "used outside rc by " + show(process)
}
