package describe

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/model"
	"rcd/wire"
)

// volumeRows returns one row for each volume, with the directory that the job really sees.
func volumeRows(job *wire.Job) (rows [][2]string) {
	for _, v := range job.Volumes {
		if v.Mode == model.VolumeOutputs {
			v.Dir = path.Join(v.Dir, job.VolumeSubdir)
		}
		rows = append(rows, [2]string{"volume", human.Clean(v.String())})
	}
	return rows
}

// idleHostWithoutVolumes returns a host on which a queued job could start if its volumes were
// there, or "".
func idleHostWithoutVolumes(view *wire.JobView) string {
	if view.Waiting == nil {
		return ""
	}
	for _, reason := range view.Waiting.Reasons {
		if reason.Code == wire.WaitVolume && len(reason.Devices) > 0 {
			host, _ := model.SplitDeviceID(reason.Devices[0].DeviceID)
			return host
		}
	}
	return ""
}

// printVolumeAdvice explains how to copy a queued job's volumes to an idle host. It prints nothing
// for other users, who cannot see the volumes.
func printVolumeAdvice(w io.Writer, view *wire.JobView) {
	host := idleHostWithoutVolumes(view)
	missing := slices.DeleteFunc(slices.Clone(view.Job.Volumes), func(v model.Volume) bool { return v.IsOn(host) })
	if host == "" || len(missing) == 0 {
		return
	}
	_, _ = fmt.Fprintln(w)
	table.PrintWrapped(w, "", human.Clean("To use "+host+", run these commands in the project's root, then cancel this job and submit it again:"))
	advice := "The copy overwrites files with the same names on " + human.Clean(host) + ". The data passes through rc, so run large copies on a cluster machine."
	for _, v := range missing {
		for _, command := range volumeCopyCommands(v, host) {
			_, _ = fmt.Fprintln(w, "  "+human.WholeCommand(command))
		}
	}
	if slices.ContainsFunc(missing, func(v model.Volume) bool { return v.Mode != model.VolumeReadOnly }) {
		advice += " A writable volume is used on one host at a time, so copy it when no job is writing to it."
	}
	table.PrintWrapped(w, "", advice)
}

// volumeCopyCommands returns the commands that make a volume available on another host. Writable
// copies would diverge, so only a read-only volume keeps its current hosts.
func volumeCopyCommands(v model.Volume, host string) [][]string {
	hosts := host
	if v.Mode == model.VolumeReadOnly {
		hosts = strings.Join(v.Hosts, ",") + "," + host
	}
	add := []string{"rc", "volume", "add", v.Path, "--on", hosts}
	if path.IsAbs(v.Dir) {
		add = append(add, "--dir", v.Dir)
	}
	if v.Mode != model.VolumeReadWrite {
		add = append(add, "--"+string(v.Mode))
	}
	return [][]string{{"rc", "cp", v.Hosts[0] + ":" + v.Dir + "/", host + ":" + v.Dir}, add}
}
