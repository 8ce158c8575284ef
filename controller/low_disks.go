package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/fsm"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/session"
	"rcd/wire"
)

const (
	// maxDescribedDisks is the most disks that the alarm describes in detail.
	maxDescribedDisks = 2
	// No user is blamed for a full disk if rc's data is less than 1/causeShare of the used space.
	causeShare = 10
)

// lowDisk is a disk that is nearly full, according to the hosts that mount it.
type lowDisk struct {
	hosts []string  // more than one for a network share
	disk  wire.Disk // Space is nil if the host did not report it, as with an older agent
	// eviction is the host's warning that it may delete job directories to free space, or nil.
	eviction *wire.LowDisk
}

// reportLowDisks raises an alarm while any connected host has a nearly full disk, and updates the
// warnings for the users who take the most space.
func (c *Controller) reportLowDisks(view *fsm.View, contacts []session.Contact) {
	disks := lowDisks(contacts)
	warnings := userWarnings(disks, view.Job)
	c.diskWarnings.Store(&warnings)
	if len(disks) == 0 {
		c.alarms.clear(wire.AlarmHostDisk)
		return
	}
	c.alarms.put(lowDisksAlarm(disks, view.Job, c.now(view)))
}

// lowDisksAlarm returns the alarm for one or more disks.
func lowDisksAlarm(disks []*lowDisk, jobs func(uint64) *model.Job, since time.Time) wire.Alarm {
	host := disks[0].hosts[0]
	alarm := wire.Alarm{Code: wire.AlarmHostDisk, Since: since, Message: lowDisksText(disks, jobs), Command: "rc describe " + host}
	involvesOthers := func(d *lowDisk) bool { return len(d.hosts) > 1 || d.hosts[0] != host }
	if !slices.ContainsFunc(disks, involvesOthers) {
		alarm.Host = host
	}
	return alarm
}

// DiskWarning implements api.DiskWarningBackend. It returns a warning if user has the most data on
// a nearly full disk, and "" otherwise.
func (c *Controller) DiskWarning(user string) string {
	if warnings := c.diskWarnings.Load(); warnings != nil {
		return (*warnings)[user]
	}
	return ""
}

// lowDisks lists each nearly full disk once, starting with those that have the most results at risk
// of deletion.
func lowDisks(contacts []session.Contact) (all []*lowDisk) {
	shares, totals := map[string]*lowDisk{}, map[string]*wire.StorageTotals{}
	for _, h := range contacts {
		if !h.Attached {
			continue
		}
		eviction := h.LowDisk
		for _, d := range disksOf(h) {
			low := &lowDisk{hosts: []string{h.Host}, disk: d}
			switch {
			case eviction != nil && eviction.ID == d.ID:
				low.setEviction(eviction)
				eviction = nil
				all = append(all, low)
			case !d.IsLow():
			case d.Share == "":
				all = append(all, low)
			case shares[d.Share] == nil:
				shares[d.Share], totals[d.Share] = low, &wire.StorageTotals{}
				totals[d.Share].Add(d)
				all = append(all, low)
			default:
				shares[d.Share].hosts = append(shares[d.Share].hosts, h.Host)
				totals[d.Share].Add(d)
			}
		}
		if eviction != nil {
			all = append(all, &lowDisk{hosts: []string{h.Host}, disk: wire.Disk{Mount: eviction.Dir, ID: eviction.ID}, eviction: eviction})
		}
	}
	for share, low := range shares {
		low.disk.Usage, low.disk.Partial = totals[share].Users(), totals[share].Partial
	}
	slices.SortStableFunc(all, func(a, b *lowDisk) int { return cmp.Compare(b.atRisk(), a.atRisk()) })
	return all
}

// setEviction attaches the host's warning that it may delete job directories. The warning can
// arrive while the host's last measurement still shows plenty of free space. That measurement is
// then marked as incomplete (Partial), so that its largest user is not blamed for data written
// since.
func (d *lowDisk) setEviction(e *wire.LowDisk) {
	d.eviction = e
	if old := d.disk.Space; old != nil && !old.Low {
		d.disk.Space = &wire.DiskSpace{Bytes: old.Bytes, FreeBytes: e.Free, Low: true, LowInodes: e.Inodes}
		d.disk.Partial = true
	}
}

func disksOf(h session.Contact) []wire.Disk {
	if h.Storage == nil {
		return nil
	}
	return h.Storage.Disks
}

func (d *lowDisk) atRisk() int64 {
	if d.eviction == nil {
		return 0
	}
	return d.eviction.AtRisk
}

// lowDisksText returns the alarm's message. It is addressed to operators, who do not own the data,
// so it suggests no deletion. Its first sentence must state the condition, because the webhook
// repeats that sentence when the alarm clears.
func lowDisksText(disks []*lowDisk, jobs func(uint64) *model.Job) string {
	var sentences, hosts []string
	for i, d := range disks {
		hosts = append(hosts, d.hosts[0])
		if i < maxDescribedDisks {
			sentences = append(sentences, d.conditionText())
			sentences = append(sentences, d.cause(jobs).sentences()...)
			sentences = append(sentences, d.riskSentences(jobs)...)
		}
	}
	if len(disks) > 1 {
		summary := fmt.Sprintf("%d disks are nearly full, on %s", len(disks), firstFew(slices.Compact(hosts)))
		sentences = slices.Insert(sentences, 0, summary)
	}
	for i, sentence := range sentences[1:] {
		if rest, found := strings.CutPrefix(sentence, "the "); found { // capitalize only "the", never a user's name
			sentences[i+1] = "The " + rest
		}
	}
	return strings.Join(sentences, ". ")
}

// conditionText names the disk and its free space.
func (d *lowDisk) conditionText() string {
	name := "the disk"
	switch space := d.disk.Space; {
	case d.disk.Share != "":
		name = "the share " + d.disk.Share + " at " + d.disk.Mount
	case space != nil:
		name += " " + d.disk.Mount
	case d.disk.Mount != "":
		name += " of " + d.disk.Mount
	}
	return fmt.Sprintf("%s on %s is nearly full (%s)", name, firstFew(d.hosts), d.freeText())
}

func (d *lowDisk) freeText() string {
	switch space := d.disk.Space; {
	case d.lacksInodes():
		return "few inodes are free, so look for directories with many files"
	case space != nil:
		return fmt.Sprintf("%s of %s free", textfmt.Size(space.FreeBytes), textfmt.Size(space.Bytes))
	}
	return textfmt.Size(d.eviction.Free) + " free"
}

func (d *lowDisk) lacksInodes() bool {
	if d.disk.Space != nil {
		return d.disk.Space.LowInodes
	}
	return d.eviction.Inodes
}

// riskSentences describes what will happen if nobody frees space.
func (d *lowDisk) riskSentences(jobs func(uint64) *model.Job) (sentences []string) {
	if e := d.eviction; e != nil {
		when := "If free space falls below " + textfmt.Size(e.Reserve)
		if d.lacksInodes() {
			when = "If the inodes run out"
		}
		switch {
		case e.Stalled:
			sentences = append(sentences, "The host has stopped deleting results because that freed no space, so check the file system for snapshots")
		case e.Jobs > 0:
			sentences = append(sentences, fmt.Sprintf("%s, the host will delete results that are stored nowhere else: %s of %s",
				when, textfmt.Size(e.AtRisk), textfmt.Count(e.Jobs, "finished job")),
				ownersText(e.Endangered, jobs)+" can still download them with rc fetch or rc cp")
		}
		if p := e.Protected; p != nil && len(p.Largest) > 0 {
			sentences = append(sentences, protectedText(p, jobs))
		}
	}
	if len(sentences) == 0 {
		return []string{"Jobs that write to it can fail"}
	}
	return sentences
}

// ownersText returns the start of a sentence that names the owners of the results at risk.
// endangered may be nil.
func ownersText(endangered *wire.ProtectedJobs, jobs func(uint64) *model.Job) string {
	if endangered == nil {
		return "Their owners"
	}
	var owners []string
	known := 0
	for _, each := range endangered.Largest {
		if j := jobs(each.Job); j != nil {
			owners, known = append(owners, j.Submitter), known+1
		}
	}
	slices.Sort(owners)
	names := firstFew(slices.Compact(owners))
	switch known {
	case 0:
		return "Their owners"
	case endangered.Jobs:
		return "They belong to " + names + ", who"
	}
	return "Some belong to " + names + ". The owners"
}

func protectedText(p *wire.ProtectedJobs, jobs func(uint64) *model.Job) string {
	var names []string
	for _, each := range p.Largest {
		name := fmt.Sprintf("%s (%s)", model.JobID(each.Job), textfmt.Size(each.Bytes))
		if j := jobs(each.Job); j != nil {
			name = j.Submitter + "'s " + name
		}
		names = append(names, name)
	}
	list := strings.Join(names, ", ")
	if more := p.Jobs - len(names); more > 0 {
		list += fmt.Sprintf(" and %d more, %s in total", more, textfmt.Size(p.Bytes))
	}
	return "The host keeps the results of unsuccessful jobs for a day, unless their owners delete them: " + list
}

// diskCause describes what is using the space on a disk.
type diskCause struct {
	// use is the disk usage of the user with the most data. use.User is empty if that user is
	// unknown or has too little data to matter.
	use wire.StorageUse
	// job, if set, is the job that accounts for most of that user's data, and jobBytes is the size
	// of its files. outside is set if those files are outside the job's directory; see
	// wire.LowDisk.
	job      *model.Job
	jobBytes int64
	outside  bool
	// other is the used space, in bytes, that rc does not manage or has not measured. It is 0
	// unless it exceeds the size of rc's measured data.
	other   int64
	partial bool
	// unowned is the size of rc's data whose owner is unknown. It is set only if that data is so
	// large that no user can be blamed.
	unowned int64
	// jobsOnly is set if the host measures only job directories, as older agents do. Volumes or
	// other files may then take more space than the job that is named.
	jobsOnly bool
}

func (d *lowDisk) cause(jobs func(uint64) *model.Job) diskCause {
	c := diskCause{partial: d.disk.Partial, jobsOnly: d.disk.Space == nil}
	var known int64
	for _, u := range d.disk.Usage {
		known += u.Bytes()
	}
	if len(d.disk.Usage) > 0 && d.disk.Usage[0].User != "" {
		c.use = d.disk.Usage[0]
	}
	if e := d.eviction; e != nil && e.Largest != nil {
		j, bytes := jobs(e.Largest.Job), e.Largest.Bytes
		isMostOfUse := j != nil && j.Submitter == c.use.User && 2*bytes >= c.use.Bytes()
		if isMostOfUse || (j != nil && bytes > c.use.Bytes()) {
			c.use, c.job, c.jobBytes, c.outside = wire.StorageUse{User: j.Submitter, ResultBytes: bytes}, j, bytes, e.Outside
		}
		if e.Outside {
			known += bytes
		}
		known = max(known, bytes) // the per-user totals may be older than the job's measurement
	}
	if unowned := d.unownedBytes(); unowned > 2*c.use.Bytes() { // 2*, because unowned can include c.job's own files
		c.use, c.job, c.unowned = wire.StorageUse{}, nil, unowned
	}
	if space := d.disk.Space; space != nil {
		used := space.Bytes - space.FreeBytes
		if used-known > known {
			c.other = used - known
		}
		isRunning := c.job != nil && !c.job.State.Terminal()
		mostlyUnmeasured := c.partial && c.other > 0 && !isRunning
		if known < used/causeShare || mostlyUnmeasured {
			c.use, c.job = wire.StorageUse{}, nil
		}
		if space.LowInodes { // blame nobody: sizes do not show who uses the most inodes
			return diskCause{}
		}
	}
	return c
}

// unownedBytes returns the size of the data whose owner the host has not recorded, such as job
// directories that an older agent created. That data is in the last entry of Usage, which names no
// user. If the list is longer than wire.MaxDiskUsers, that entry also covers the users who did not
// fit, so unownedBytes returns 0.
func (d *lowDisk) unownedBytes() int64 {
	usage := d.disk.Usage
	if len(usage) == 0 || len(usage) > wire.MaxDiskUsers || usage[len(usage)-1].User != "" {
		return 0
	}
	return usage[len(usage)-1].Bytes()
}

// largestText returns a sentence that says who uses the most space and for what, or "" if no user
// is to blame.
func (c diskCause) largestText() string {
	most := "the most space"
	switch {
	case c.jobsOnly:
		most += " of all jobs"
	case c.other > 0:
		most += " of rc's users"
	}
	switch {
	case c.use.User == "":
		return ""
	case c.job == nil:
		return fmt.Sprintf("%s uses %s: %s", c.use.User, most, kindsText(c.use))
	case c.outside:
		return fmt.Sprintf("%s's job %s uses %s: %s of files outside its job directory", c.use.User, c.job.ID(), most, textfmt.Size(c.jobBytes))
	}
	return fmt.Sprintf("%s's %s %s uses %s: %s", c.use.User, c.job.Kind, c.job.ID(), most, kindsText(c.use))
}

// sentences says what fills the disk and whom to ask to free space. It is addressed to readers who
// do not own the data.
func (c diskCause) sentences() (sentences []string) {
	if text := c.largestText(); text != "" {
		sentences = append(sentences, text)
	}
	if c.unowned > 0 {
		sentences = append(sentences, "Results and environments whose owners are unknown take "+textfmt.Size(c.unowned))
	}
	switch {
	case c.other > 0 && c.partial:
		sentences = append(sentences, "Files that rc has not measured take "+textfmt.Size(c.other))
	case c.other > 0:
		sentences = append(sentences, "Files that rc does not manage take "+textfmt.Size(c.other))
	}
	switch {
	case c.use.User == "":
	case c.jobsOnly:
		sentences = append(sentences, "Volumes and other files may take more, so check the disk on the host")
	case c.job != nil && !c.job.State.Terminal():
		sentences = append(sentences, fmt.Sprintf("Ask %s to stop %s and free space", c.use.User, c.job.ID()))
	default:
		sentences = append(sentences, "Ask "+c.use.User+" to free space")
	}
	return sentences
}

// kindsText lists a user's data, largest kind first, such as "345 MB of volumes, 8 MB of results".
func kindsText(u wire.StorageUse) string {
	type kind struct {
		name  string
		bytes int64
	}
	kinds := []kind{{wire.HoldsVolumes, u.VolumeBytes}, {wire.HoldsResults, u.ResultBytes}, {wire.HoldsEnvironments, u.EnvironmentBytes}}
	slices.SortStableFunc(kinds, func(a, b kind) int { return cmp.Compare(b.bytes, a.bytes) })
	const negligible = 100 // omit kinds that take at most 1/negligible of the total
	var parts []string
	for _, k := range kinds {
		if k.bytes > u.Bytes()/negligible {
			parts = append(parts, textfmt.Size(k.bytes)+" of "+k.name)
		}
	}
	return strings.Join(parts, ", ")
}

// userWarnings returns a warning for the user with the most data on each disk, keyed by user name.
// A user who has the most on several disks is warned only about the first.
func userWarnings(disks []*lowDisk, jobs func(uint64) *model.Job) map[string]string {
	warnings := map[string]string{}
	for _, d := range disks {
		c := d.cause(jobs)
		if user := c.use.User; user != "" && !c.jobsOnly && warnings[user] == "" {
			warnings[user] = fmt.Sprintf("%s, and you are its largest user, with %s; %s", d.conditionText(), kindsText(c.use), c.ownerAdvice(d.hosts[0]))
		}
	}
	return warnings
}

// ownerAdvice tells the user with the most data on the disk how to list that data.
func (c diskCause) ownerAdvice(host string) string {
	switch u := c.use; {
	case c.job != nil && c.outside:
		return fmt.Sprintf("%s writes these files outside its job directory. See: rc describe %[1]s", c.job.ID())
	case c.job != nil:
		return "delete what you no longer need. List the files: rc files " + c.job.ID()
	case u.VolumeBytes >= max(u.ResultBytes, u.EnvironmentBytes):
		return "delete or move what you no longer need. List your volumes: rc volume list --all"
	case u.ResultBytes >= u.EnvironmentBytes:
		return "delete the results that you no longer need with rc files JOB --delete. List your jobs: rc jobs --mine"
	}
	return "the host deletes an environment once no job uses it. See the usage: rc describe " + host
}
