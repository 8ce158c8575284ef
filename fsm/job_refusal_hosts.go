package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/model/selector"
	"rcd/scheduler"
)

// This file finds the hosts that remain eligible for a refused job, and explains why others are
// not.

// hostRequest contains every job field that determines eligible hosts, apart from refusals.
type hostRequest struct {
	pinned, selector              string
	perHost, hosts, maxRefusals   int
	runtimeS                      int64
	needs                         model.Ability
	fetches, preemptible, borrows bool
	submitter, account            string
}

// hostCache caches findHosts, so that array members share one search. It is valid only while no
// device changes, and is never iterated.
type hostCache map[hostRequest]*foundHosts

// foundHosts are the hosts that match a request.
type foundHosts struct {
	able   []string // hosts that could run the job; findHosts may stop before listing all
	unable []hostCause
}

// hostCause is why a host does not run a job.
type hostCause struct{ host, cause string }

// whyNoHost returns why a refused job cannot start anywhere, or "" if enough hosts remain. inPool
// selects the devices that are worth waiting for.
func (v *View) whyNoHost(j *model.Job, inPool func(*model.Device) bool, cache hostCache) string {
	var causes []hostCause
	for _, r := range j.RefusedBy {
		causes = append(causes, hostCause{r.Host, r.Text()})
	}
	if len(causes) >= j.RefusalLimit() {
		return listCauses(fmt.Sprintf("refused by %d hosts", len(causes)), causes)
	}
	request := hostRequest{j.Pinned, j.Selector, j.PerHost(), int(max(j.Hosts, 1)), j.RefusalLimit(), scheduler.Runtime(j), j.Needs(),
		j.FetchFrom() != "", j.Preemptible, j.MayBorrow(), j.Submitter, j.Account()}
	found := cache[request]
	if found == nil {
		found = v.findHosts(j, inPool)
		cache[request] = found
	}
	left := 0
	for _, host := range found.able {
		if j.RefusalOf(host) == nil {
			left++
		}
	}
	if left >= request.hosts {
		return ""
	}
	for _, c := range found.unable {
		if j.RefusalOf(c.host) == nil {
			causes = append(causes, c)
		}
	}
	if request.hosts > 1 {
		return listCauses(fmt.Sprintf("fewer than %d hosts can start it", request.hosts), causes)
	}
	return listCauses("no host can start it", causes)
}

// findHosts sorts matching hosts into able and unable ones, ignoring load-dependent labels. It
// stops once enough able hosts would remain after the maximum number of refusals.
func (v *View) findHosts(j *model.Job, inPool func(*model.Device) bool) *foundHosts {
	found, matches := new(foundHosts), v.matchesStable(j)
	enough := int(max(j.Hosts, 1)) + j.RefusalLimit()
	for host := range v.agents.scan {
		if len(found.able) == enough {
			break
		}
		devices := slices.DeleteFunc(v.DevicesOn(host), func(d *model.Device) bool { return !matches(d) })
		if len(devices) < j.PerHost() {
			continue
		}
		if v.accessOf(j, host) == model.AccessNone {
			found.unable = append(found.unable, hostCause{host, "it belongs to group " + v.GroupOf(host).Name})
		} else if v.isAboveMax(j, host) {
			found.unable = append(found.unable, hostCause{host, "the job is above its owner's hard limit there"})
		} else if cause := whyUnable(j, devices, inPool); cause != "" {
			found.unable = append(found.unable, hostCause{host, cause})
		} else {
			found.able = append(found.able, host)
		}
	}
	return found
}

// matchesStable returns a predicate for devices that match j, ignoring their state and load.
func (v *View) matchesStable(j *model.Job) func(*model.Device) bool {
	suits, whole := v.suitable(j), false
	if parsed, err := v.parseSelector(j.Selector); j.Pinned == "" && err == nil {
		whole = scheduler.NeedsWhole(&j.JobSpec, parsed)
		suits = func(d *model.Device) bool {
			return !scheduler.SkipsDisplay(parsed, d) && (parsed.MatchStable(d.Label) || lacksOnlyEngine(j, parsed, d))
		}
	}
	return func(d *model.Device) bool {
		return suits(d) && scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j)) && (!whole || !scheduler.IsSlice(d))
	}
}

// lacksOnlyEngine reports whether a device would match a container job if the host's container
// engine were responding. model.ContainerLabel is absent while the engine is down.
func lacksOnlyEngine(j *model.Job, parsed selector.Selector, d *model.Device) bool {
	if j.Needs()&model.AbilityContainers == 0 || d.Lacks()&model.AbilityContainers == 0 {
		return false
	}
	return parsed.MatchStable(func(key string) (string, bool) {
		value, ok := d.Label(key)
		return value, ok || key == model.ContainerLabel
	})
}

// whyUnable returns why a host with enough matching devices cannot run a job, or "".
func whyUnable(j *model.Job, devices []*model.Device, inPool func(*model.Device) bool) string {
	usable, cause := 0, ""
	for _, d := range devices {
		switch {
		case d.Drain != nil:
			cause = "it is drained"
		case !inPool(d):
			cause = "it is out of the pool"
		case d.Lacks()&j.Needs() != 0:
			cause = lackOf(d, j).Detail
			if cause == "" {
				cause = "it cannot start such jobs"
			}
		case !scheduler.Supports(d, &j.JobSpec), !scheduler.CanFetch(d, j):
			cause = "it has an older version of rcd"
		default:
			usable++
		}
	}
	if usable >= j.PerHost() {
		return ""
	}
	return cause
}

// lackOf returns the first ability that j needs and d lacks. There must be one.
func lackOf(d *model.Device, j *model.Job) model.Inability {
	all := d.Inabilities()
	return all[slices.IndexFunc(all, func(n model.Inability) bool { return n.Ability&j.Needs() != 0 })]
}

// listCauses formats the stored failure reason for a job that no host can start.
func listCauses(summary string, causes []hostCause) string {
	return fitCauses(summary, causes, model.MaxRefusals, maxNote)
}

// fitCauses formats the causes of up to maxHosts hosts in at most maxBytes. Consecutive hosts with
// the same cause are grouped, and each group receives an equal share of the space.
func fitCauses(summary string, causes []hostCause, maxHosts, maxBytes int) string {
	more := ""
	if n := len(causes) - maxHosts; n > 0 {
		causes, more = causes[:maxHosts], "; and "+textfmt.Count(n, "more host")
	}
	var groups []hostCause
	room := maxBytes - len(summary) - len(more)
	for _, c := range causes {
		room -= len(c.host) + len("; : ")
		if last := len(groups) - 1; last >= 0 && groups[last].cause == c.cause {
			groups[last].host += ", " + c.host
		} else {
			groups = append(groups, c)
		}
	}
	const shortest = 24 // for a cause; very long names of hosts are cut at the end instead
	parts := make([]string, len(groups))
	for i, g := range groups {
		parts[i] = g.host + ": " + textfmt.Ellipsis(g.cause, max(room/len(groups), shortest))
	}
	return textfmt.Ellipsis(summary+"; "+strings.Join(parts, "; ")+more, maxBytes)
}

// barredHosts lists the in-service hosts that match a job but are unavailable to it, by reason.
type barredHosts struct {
	refused, shunned, foreign  []hostCause
	diskFull, noEngine, paused []hostCause
	lackSpace                  []hostCause // those in refused that lack disk space
	lent                       bool        // a host in foreign accepts guest jobs
	awaitsRoom                 bool        // the job waits for disk space, then retries the hosts in refused
	awaitsFileServer           bool        // likewise, but it waits for a file server
}

// bar reports whether a group, paused user, refusal or missing ability excludes the surveyed job
// from a device, and records that reason in s.
func (v *View) bar(s *survey, d *model.Device) bool {
	j := s.job
	if g := v.GroupOf(d.Host); g.AccessOf(j) == model.AccessNone {
		cause := "group " + g.Name
		if g.NoGuests {
			cause += ", without guests"
		}
		s.barred.foreign, s.barred.lent = appendHost(s.barred.foreign, d.Host, cause), s.barred.lent || !g.NoGuests
		return true
	}
	if v.pauses(d, j) {
		s.barred.paused = appendHost(s.barred.paused, d.Host, "")
		return true
	}
	if r := j.RefusalOf(d.Host); r != nil {
		s.barred.refused = appendHost(s.barred.refused, d.Host, r.Text())
		if r.Cause == model.RefusalUnfetched || r.Cause == model.RefusalNoRoom {
			s.barred.lackSpace = appendHost(s.barred.lackSpace, d.Host, "")
		}
		s.barred.awaitsRoom, s.barred.awaitsFileServer = v.awaitsRoom(j), v.awaitsFileServer(j)
		return true
	}
	if v.awaitsFileServer(j) && j.PausedForFileServer() {
		s.barred.awaitsFileServer = true
		return true
	}
	if v.meta.Feature < levelRefusals || d.Lacks()&j.Needs() == 0 {
		return false
	}
	if lack := lackOf(d, j); lack.Ability == model.AbilityFiles {
		s.barred.diskFull = appendHost(s.barred.diskFull, d.Host, lack.Detail)
	} else {
		s.barred.noEngine = appendHost(s.barred.noEngine, d.Host, lack.Detail)
	}
	return true
}

// appendHost appends a host unless the list already ends with it.
func appendHost(list []hostCause, host, cause string) []hostCause {
	if n := len(list); n > 0 && list[n-1].host == host {
		return list
	}
	return append(list, hostCause{host, cause})
}

// reasons returns one WaitReason for each nonempty category of hosts.
func (b *barredHosts) reasons(v *View, j *model.Job) (reasons []WaitReason) {
	if len(b.paused) > 0 {
		reasons = append(reasons, v.pausedReason(j, b.paused))
	}
	if b.awaitsFileServer {
		const summary = "it waits for a file server or a volume sync, and will try again automatically"
		var causes []hostCause
		for _, r := range j.RefusedBy {
			causes = append(causes, hostCause{r.Host, r.Text()})
		}
		reasons = append(reasons, WaitReason{Code: WaitRefused, Message: showCauses(summary, causes)})
	} else if len(b.refused) > 0 {
		text := hostsText(b.refused, "could not start it")
		if b.awaitsRoom {
			text += "; it tries again when there is room"
		}
		reason := v.withLargestUser(WaitReason{Code: WaitRefused, Message: text}, b.lackSpace)
		if len(b.lackSpace) > 0 && v.awaitsFetch(j) {
			reason = withOwnResults(reason, j)
		}
		reasons = append(reasons, reason)
	}
	var unable []string
	if len(b.diskFull) > 0 {
		unable = append(unable, fullDisksText(b.diskFull))
	}
	if len(b.noEngine) > 0 {
		unable = append(unable, hostsText(b.noEngine, "cannot start containers"))
	}
	if len(unable) > 0 {
		reasons = append(reasons, v.withLargestUser(WaitReason{Code: WaitHostUnable, Message: strings.Join(unable, ", and ")}, b.diskFull))
	}
	if len(b.shunned) > 0 {
		reasons = append(reasons, WaitReason{Code: WaitHostAvoided, Message: showCauses("its array avoids "+textfmt.Count(len(b.shunned), "host"), b.shunned)})
	}
	if len(b.foreign) > 0 {
		reasons = append(reasons, groupReason(j, b.foreign, b.lent))
	}
	return reasons
}

// hostsText returns a sentence with the hosts as its subject, followed by their causes.
func hostsText(hosts []hostCause, predicate string) string {
	if len(hosts) > 1 {
		return showCauses(textfmt.Count(len(hosts), "host")+" "+predicate, hosts)
	}
	text := hosts[0].host + " " + predicate
	if hosts[0].cause != "" {
		text += ": " + hosts[0].cause
	}
	return textfmt.Ellipsis(text, maxShownList)
}

// fullDisksText names hosts whose disks are full. It omits the paths, which only operators need.
func fullDisksText(hosts []hostCause) string {
	switch len(hosts) {
	case 1:
		return hosts[0].host + "'s disk is full"
	case 2:
		return "the disks of " + hosts[0].host + " and " + hosts[1].host + " are full"
	}
	return fmt.Sprintf("the disks of %d hosts, such as %s, are full", len(hosts), hosts[0].host)
}
