package fsm

import (
	"fmt"
	"slices"
)

// volumeReasons explains that only its volumes keep a job off idle devices. The reason lists one
// idle device on each host to which the volumes could be copied. It omits the volumes' paths,
// because other users can read it.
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
	idle, _ := v.withoutReserved(anywhere.free, &unrestricted)
	reason := WaitReason{Code: WaitVolume}
	idleOn := map[string]int{} // never iterated
	usableHosts := 0
	var others []string
	for _, c := range idle {
		host := c.device.Host
		idleOn[host]++
		if idleOn[host] != s.job.PerHost() {
			continue
		}
		usableHosts++
		if !slices.Contains(volumeHosts, host) && len(others) < maxWaitDevices {
			others = append(others, host)
			reason.Devices = append(reason.Devices, WaitDevice{Device: c.device.ID, State: c.device.State})
		}
	}
	if len(others) == 0 || usableHosts < int(s.job.Hosts) {
		return nil
	}
	reason.Message = fmt.Sprintf("its volumes restrict it to %s, while devices on %s are idle", hostList(volumeHosts), hostList(others))
	return []WaitReason{reason}
}
