package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// VolumeProject is a project with a read-only volume "data" and an output volume "out".
// All file maps contain checksums by path, like Job.Files.
type VolumeProject struct {
	Host string            `json:"host"` // stores both volumes
	Seed map[string]string `json:"seed"` // the files that rc volume add uploaded
	Jobs []VolumeJob       `json:"jobs"` // each was submitted after the previous one ended
}

// VolumeJob is a job that reads both volumes, then creates out/MARK and replaces LatestOutput. It
// writes each file to out/MARK.tmp and renames it.
type VolumeJob struct {
	ID   string        `json:"id"`
	Mark string        `json:"mark"`
	Sum  string        `json:"sum"` // the expected checksum of both outputs
	Call time.Duration `json:"call"`
	End  time.Duration `json:"end"` // 0 if the client never saw it end
	// Wrote reports whether the job had confirmed both writes by End.
	Wrote bool `json:"wrote"`
	// Fetched is the local copy of the output volume after a successful fetch, or nil without one.
	Fetched map[string]string `json:"fetched"`
}

const (
	dataVolume   = "./data/"
	outputVolume = "./out/"
	// LatestOutput is the file that every VolumeJob replaces.
	LatestOutput = outputVolume + "latest"
	// volumeRecovery allows hosts to reconnect after a fault, even on a busy machine.
	volumeRecovery = 20 * time.Second
)

// checkVolumeHosts checks that jobs were only assigned to the host of their volumes (law 6).
func checkVolumeHosts(h *History) (found []Violation) {
	for _, j := range h.Jobs {
		if len(j.Devices) > 0 && h.lacksVolumes(hostOf(j.Devices[0]), j.ID) {
			found = append(found, Violation{Law: 6, Text: fmt.Sprintf("%s was assigned %s, but its volumes are on another host", j.ID, j.Devices[0])})
		}
	}
	return found
}

// lacksVolumes reports whether a job uses volumes that a host does not have.
func (h *History) lacksVolumes(host, job string) bool {
	return slices.ContainsFunc(h.Volumes, func(p *VolumeProject) bool {
		return p.Host != host && slices.ContainsFunc(p.Jobs, func(v VolumeJob) bool { return v.ID == job })
	})
}

// checkVolumeFiles checks that jobs and fetches saw every uploaded file and confirmed write, and
// nothing else (law 2). No fault destroys a host's disk, so none excuses lost data.
func checkVolumeFiles(h *History) (found []Violation) {
	jobs := h.exitedJobs()
	for _, p := range h.Volumes {
		contents := volumeContents{required: maps.Clone(p.Seed)}
		for _, v := range p.Jobs {
			if v.End == 0 {
				contents.write(v)
				continue
			}
			var read, write, fetch string
			if j, ok := jobs[v.ID]; ok { // an interrupted job may have listed only some files
				read = contents.observe(v.ID, j.Files, dataVolume, outputVolume)
				diskFull := func(f Fault) bool { return h.Affects(f, p.Host) && f.fillsDisk(v.Call, v.End) }
				if !v.Wrote && !slices.ContainsFunc(h.Faults, diskFull) {
					write = v.ID + " could not write to its output volume, although the disk was not full"
				}
			}
			contents.write(v)
			if v.Fetched != nil {
				fetch = contents.observe("rc fetch "+v.ID, v.Fetched, outputVolume)
			}
			if text := cmp.Or(read, write, fetch); text != "" {
				found = append(found, Violation{Law: 2, Text: text, Steps: []Step{{v.Call, v.End, v.ID + " used the volumes on " + p.Host}}})
				break // later jobs would report the same damage
			}
		}
	}
	return found
}

// exitedJobs returns the jobs whose process ran to completion, by ID.
func (h *History) exitedJobs() map[string]Job {
	jobs := map[string]Job{}
	for _, j := range h.Jobs {
		if exited(&j) {
			jobs[j.ID] = j
		}
	}
	return jobs
}

// volumeContents is the expected state of a project's volumes.
type volumeContents struct {
	required map[string]string
	// unconfirmed writes may appear at any later time, because a lost job can keep running.
	unconfirmed []VolumeJob
}

func (c *volumeContents) write(v VolumeJob) {
	if !v.Wrote {
		c.unconfirmed = append(c.unconfirmed, v)
		return
	}
	c.required[outputVolume+v.Mark] = v.Sum
	c.required[LatestOutput] = v.Sum
}

// observe describes what is wrong with the files that a reader saw in some volumes, or returns "".
// An unconfirmed write that the reader saw becomes required.
func (c *volumeContents) observe(reader string, seen map[string]string, volumes ...string) string {
	seen = maps.Clone(seen)
	for _, v := range c.unconfirmed {
		delete(seen, outputVolume+v.Mark+".tmp")
		for _, path := range []string{outputVolume + v.Mark, LatestOutput} {
			if seen[path] == v.Sum {
				c.required[path] = v.Sum
			}
		}
	}
	all := maps.Clone(c.required)
	maps.Copy(all, seen)
	var wrong []string
	for _, path := range slices.Sorted(maps.Keys(all)) {
		inVolume := slices.ContainsFunc(volumes, func(dir string) bool { return strings.HasPrefix(path, dir) })
		switch {
		case !inVolume, seen[path] == c.required[path]:
		case seen[path] == "":
			wrong = append(wrong, path+" is missing")
		case c.required[path] == "":
			wrong = append(wrong, path+" is unexpected")
		default:
			wrong = append(wrong, path+" differs")
		}
	}
	if len(wrong) == 0 {
		return ""
	}
	return reader + " saw wrong volume contents: " + strings.Join(wrong, ", ")
}

// checkVolumeFailures checks that volume commands failed only during or shortly after a fault. It
// reports only the first violation, because the client retries.
func checkVolumeFailures(h *History) []Violation {
	for _, failure := range h.VolumeFailures {
		overlaps := func(f Fault) bool { return f.Start <= failure.To && failure.From <= max(f.End, f.Ready)+volumeRecovery }
		if !slices.ContainsFunc(h.Faults, overlaps) {
			return []Violation{{Text: "a volume command failed without a fault", Steps: []Step{failure}}}
		}
	}
	return nil
}

// volumeCounts returns the volume client's part of ExercisedByKind.
func (h *History) volumeCounts() (common, rare []Count) {
	jobs := h.exitedJobs()
	var reads, fetches int
	for _, p := range h.Volumes {
		reads += count(p.Jobs, func(v VolumeJob) bool { return v.End != 0 && jobs[v.ID].ID != "" })
		fetches += count(p.Jobs, func(v VolumeJob) bool { return v.Fetched != nil })
	}
	rare = []Count{{"projects set up with rc volume add", len(h.Volumes)}}
	if len(h.Volumes) == 0 { // the client requires root, and a short run is valid without it
		return nil, rare
	}
	return []Count{{"jobs whose volumes were verified", reads}, {"verified fetches of output volumes", fetches}}, rare
}
