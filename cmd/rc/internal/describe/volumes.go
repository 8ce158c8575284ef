package describe

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/files/volumedir"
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

// printVolumeAdvice explains how to bring a queued job's volumes to an idle host. It prints nothing
// for other users, who cannot see the volumes.
func printVolumeAdvice(w io.Writer, view *wire.JobView) {
	host := idleHostWithoutVolumes(view)
	missing := slices.DeleteFunc(slices.Clone(view.Job.Volumes), func(v model.Volume) bool { return v.IsOn(host) })
	if host == "" || len(missing) == 0 {
		return
	}
	_, _ = fmt.Fprintln(w)
	table.PrintWrapped(w, "", human.Clean("To use "+host+", run these commands in the project's root, then submit the job again:"))
	for _, command := range volumeCommands(&view.Job, missing, host) {
		_, _ = fmt.Fprintln(w, "  "+human.WholeCommand(command))
	}
	advice := "The data passes through rc, so run large copies on a cluster machine."
	if slices.ContainsFunc(missing, func(v model.Volume) bool { return !volumedir.IsManaged(v.Dir) }) {
		advice += " rc cp overwrites files with the same names on " + human.Clean(host) + "."
	}
	table.PrintWrapped(w, "", advice)
}

// volumeCommands returns the commands that make volumes available on another host. Writable copies
// would diverge, so only a read-only volume keeps its current hosts.
func volumeCommands(job *wire.Job, volumes model.Volumes, host string) [][]string {
	commands := [][]string{{"rc", "kill", cmp.Or(job.Array, job.ID)}}
	var moved []string
	for _, v := range volumes {
		if !volumedir.IsManaged(v.Dir) { // rc copies only the directories that it has created
			commands = append(commands, []string{"rc", "cp", v.Hosts[0] + ":" + v.Dir + "/", host + ":" + v.Dir})
		}
		if v.Mode != model.VolumeReadOnly {
			moved = append(moved, v.Path)
			continue
		}
		add := []string{"rc", "volume", "add", v.Path, "--on", strings.Join(v.Hosts, ",") + "," + host}
		if !volumedir.IsManaged(v.Dir) {
			add = append(add, "--dir", v.Dir)
		}
		commands = append(commands, append(add, "--ro"))
	}
	if len(moved) > 0 {
		commands = append(commands, append([]string{"rc", "volume", "move", host}, moved...))
	}
	return commands
}
