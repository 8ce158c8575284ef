package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/model"
)

// volumeReasons returns a WaitVolume reason if a job's volumes keep it off other suitable hosts. If
// the job could otherwise start there now, the reason lists one idle device on each of those hosts.
// The message omits the volumes' paths, because other users can read it.
func (v *View) volumeReasons(s *survey, nowMS int64) []WaitReason {
	volumeHosts, restricted := s.job.Volumes.Hosts()
	if !restricted || len(s.limit) > 0 {
		return nil
	}
	unrestricted := *s.job
	unrestricted.JobSpec = withoutVolumes(s.job.JobSpec)
	anywhere, err := v.survey(&unrestricted, nowMS)
	if err != nil {
		return nil // the selector was checked at submission
	}
	if len(devicesElsewhere(s.job, anywhere.usable(), volumeHosts)) == 0 {
		return nil
	}
	free, _ := v.withoutReserved(anywhere.free, &unrestricted)
	reason := WaitReason{Code: WaitVolume}
	var idle []string
	for _, d := range devicesElsewhere(s.job, free, volumeHosts) {
		idle = append(idle, d.ID)
		reason.Devices = append(reason.Devices, WaitDevice{Device: d.ID, State: d.State})
	}
	reason.Message = VolumeWaitMessage(s.job.Volumes, idle, false)
	return []WaitReason{reason}
}

// devicesElsewhere returns one device of each host, other than volumeHosts, that has enough
// candidates for j. It returns nil if all the candidates together span too few hosts.
func devicesElsewhere(j *model.Job, candidates []candidate, volumeHosts []string) (devices []*model.Device) {
	countOn := map[string]int{} // never iterated
	usableHosts := 0
	for _, c := range candidates {
		host := c.device.Host
		countOn[host]++
		if countOn[host] != j.PerHost() {
			continue
		}
		usableHosts++
		if !slices.Contains(volumeHosts, host) && len(devices) < maxWaitDevices {
			devices = append(devices, c.device)
		}
	}
	if usableHosts < int(j.Hosts) {
		return nil
	}
	return devices
}

// VolumeWaitMessage returns the message of a WaitVolume reason whose devices have the IDs in idle.
// withPaths names the volumes, which only the job's owner may see.
func VolumeWaitMessage(volumes model.Volumes, idle []string, withPaths bool) string {
	var paths []string
	for _, volume := range volumes {
		if len(volume.Hosts) > 0 {
			paths = append(paths, fmt.Sprintf("%q", short(volume.Path)))
		}
	}
	names := ""
	if withPaths {
		names = " " + strings.Join(paths, ", ")
	}
	hosts, _ := volumes.Hosts()
	text := fmt.Sprintf("its volumes%s restrict it to %s", names, hostList(hosts))
	if len(paths) == 1 {
		text = fmt.Sprintf("its volume%s restricts it to %s", names, hostList(hosts))
	}
	if len(idle) == 0 {
		return text
	}
	idleHosts := make([]string, len(idle))
	for i, id := range idle {
		idleHosts[i], _ = model.SplitDeviceID(id)
	}
	return fmt.Sprintf("%s, while devices on %s are idle", text, hostList(idleHosts))
}
