package mcp

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// maxQueue is how many jobs of other users, and how many free devices, the tool status lists.
const maxQueue = 10

type StatusArgs struct {
	ID   string `json:"id,omitempty" jsonschema:"Job, array, device or service to describe, including why a job is queued and a device's usage notes. Examples: j-48213, a-12, box:gpu0, qwen."`
	Name string `json:"name,omitempty" jsonschema:"List recent jobs with this name instead, including finished jobs."`
}

// Status shows what is free, what waits and the jobs of the user, or one job or device.
func (t *Tools) Status(ctx context.Context, in StatusArgs, _ func(string)) (*Answer, error) {
	var out strings.Builder
	if found, err := t.cluster(nil).FindArray(ctx, in.ID); err != nil {
		return nil, err
	} else if found != nil {
		return t.arrayStatus(ctx, found), nil
	}
	if in.ID != "" {
		service, err := t.cluster(nil).ServiceNamed(ctx, in.ID, t.printDetails(ctx, &out, in.ID))
		if err != nil {
			return nil, err
		} else if service != nil {
			return t.serviceStatus(ctx, service)
		}
		a := &Answer{}
		if describe.JobID.MatchString(in.ID) {
			a.Job = in.ID
			fmt.Fprintln(&out, jobCalls(in.ID))
		}
		a.Message = out.String()
		return a, nil
	}
	if in.Name != "" {
		return t.listNamed(ctx, in.Name)
	}
	all, err := t.client.Status(ctx, "")
	if err != nil {
		return nil, err
	}
	o, err := t.readOverview(ctx, all.Devices)
	if err != nil {
		return nil, err
	}
	err = t.PrintStatus(&out, all, o)
	if err == nil && len(all.Services) > 0 {
		err = t.printServices(ctx, &out)
	}
	return &Answer{Message: out.String(), lists: true}, err
}

// Overview is what the tool status lists.
type Overview struct {
	Free, Outside []wire.DeviceView // the first ones with each wire.DeviceUse
	Mine          wire.JobRows
	Others        wire.JobRows // the beginning of their queue
}

func (t *Tools) readOverview(ctx context.Context, n wire.DeviceCounts) (*Overview, error) {
	// One more than is listed shows whether there are more. UseFree also selects reserved and foreign devices,
	// and UseOutside also full ones, which have lists of their own.
	free, _, err := t.client.SelectDevices(ctx, wire.DeviceQuery{Use: wire.UseFree, Limit: maxQueue + 1 + n.Reserved + n.Foreign}, client.Since{})
	if err != nil {
		return nil, err
	}
	outside, _, err := t.client.SelectDevices(ctx, wire.DeviceQuery{Use: wire.UseOutside, Limit: maxQueue + 1 + n.UsedOutside}, client.Since{})
	if err != nil {
		return nil, err
	}
	me, err := t.conf.Owner(ctx, t.client, t.conf.Submitter)
	if err != nil {
		return nil, err
	}
	mine := &wire.JobRows{}
	if me != "" {
		if mine, err = t.client.Rows(ctx, wire.RowQuery{Submitter: me, ByArray: true}); err != nil {
			return nil, err
		}
	}
	others, err := t.client.Rows(ctx, wire.RowQuery{Except: me, ByArray: true, InQueue: true, Limit: maxQueue})
	if err != nil {
		return nil, err
	}
	return &Overview{Free: free, Outside: outside, Mine: *mine, Others: *others}, nil
}

// maxNamed is how many jobs with one name the tool status lists.
const maxNamed = 20

// listNamed lists the newest jobs with a name.
func (t *Tools) listNamed(ctx context.Context, name string) (*Answer, error) {
	list, err := job.ListJobs(ctx, t.client, client.JobsOptions{Name: name, Limit: maxNamed}, client.Since{}, table.FormatTable)
	if err != nil {
		return nil, err
	}
	if len(list.Jobs) == 0 {
		return &Answer{Message: fmt.Sprintf("no job is named %q", name)}, nil
	}
	var out strings.Builder
	err = describe.JobListing(t.Now()).Table(&out, list.Jobs, false)
	if list.Cut {
		out.WriteString("older jobs are not listed; for all, run in a shell: rc jobs --all --name " + textfmt.ShellWord(human.Clean(name)) + "\n")
	}
	return &Answer{Message: out.String()}, err
}

// printDetails prints the details of a job or a device.
func (t *Tools) printDetails(ctx context.Context, w io.Writer, id string) error {
	if describe.JobID.MatchString(id) {
		d, err := t.cluster(nil).DescribeJob(ctx, id, true)
		if err != nil {
			return err
		}
		return describe.PrintJob(w, d, t.Now(), false)
	}
	d, err := t.cluster(nil).DescribeDevice(ctx, id)
	if err != nil {
		return err
	}
	return describe.PrintDevice(w, d, t.Now(), false)
}

// jobCalls returns the usual next calls for a job.
func jobCalls(id string) string {
	return suggest.Steps(callStep("Logs", "output", "job", id), stopStep("Stop", id)).LayOut()
}

func (t *Tools) PrintStatus(w io.Writer, all *wire.Status, o *Overview) error {
	if all.Health != wire.Healthy {
		fmt.Fprintln(w, "cluster:", all.HealthLine())
	}
	fmt.Fprintln(w, "devices:", describe.DeviceLine(all, t.Now()))
	listed := map[wire.Availability][]string{}
	for _, d := range slices.Concat(o.Free, o.Outside) {
		a, note := wire.AvailabilityOf(&d), memoryOf(d.Device)
		if d.PartOf != "" {
			note += " part, only with vram"
		}
		switch a {
		case wire.DeviceForeign:
			note += ", belongs to group " + d.Group
		case wire.DeviceReserved:
			note += ", for " + d.ReservedFor
		case wire.DeviceFull, wire.DeviceUsedOutside:
			note = "by " + human.Brief(d.UsedOutside)
		}
		listed[a] = append(listed[a], human.WithNote(d.Device.ID, strings.TrimPrefix(note, ", ")))
	}
	for _, a := range wire.Availabilities() {
		printFirst(w, a.Text()+":", listed[a], all.Devices.Of(a))
	}
	mine, others := describe.ShownRows(o.Mine.Rows, table.FormatTable), describe.ShownRows(o.Others.Rows, table.FormatTable)
	list := describe.PsListing(t.Now())
	if len(mine) == 0 {
		fmt.Fprintln(w, "You have no jobs. Next: "+next("preview")+", then "+next("run", "command", blank))
	} else {
		fmt.Fprintln(w, "\nyour jobs:")
		if err := list.Table(w, mine, false); err != nil {
			return err
		}
		if i := slices.IndexFunc(mine, func(j *wire.JobRow) bool { return j.Kind != describe.KindHold }); i >= 0 {
			fmt.Fprintln(w, jobCalls(mine[i].ID))
		}
	}
	if len(others) == 0 {
		return nil
	}
	fmt.Fprintf(w, "\nother users' queued jobs (%d):\n", len(others)+o.Others.More)
	err := list.Table(w, others, false)
	if n := o.Others.More; n > 0 {
		fmt.Fprintf(w, "and %d more; rc ps lists all\n", n)
	}
	return err
}

// printFirst prints a line with the beginning of a list, unless it is empty. total is the length of the whole
// list, from an earlier read.
func printFirst(w io.Writer, name string, list []string, total int) {
	if len(list) > maxQueue {
		n := max(total, len(list)) - maxQueue
		list = append(list[:maxQueue:maxQueue], fmt.Sprintf("and %d more", n))
	}
	if list != nil {
		fmt.Fprintln(w, name, human.Clean(strings.Join(list, ", ")))
	}
}

// memoryOf returns the memory of a GPU, "" for other devices.
func memoryOf(d wire.Device) string {
	for _, l := range d.Labels {
		if l.Key == describe.GPULabel {
			return l.Value
		}
	}
	return ""
}

// PlaceArgs select the devices for a job or a hold.
type PlaceArgs struct {
	Device string `json:"device,omitempty" jsonschema:"Device, such as box:gpu0, or several separated by commas. Default: any free GPU."`
	Select string `json:"select,omitempty" jsonschema:"Select devices by their labels instead, such as vram>=40G."`
	GPUs   int    `json:"gpus,omitempty" jsonschema:"Number of GPUs on one host. Default: 1."`
	NoGPU  bool   `json:"no_gpu,omitempty" jsonschema:"Use a CPU slot instead of a GPU. select then chooses the host."`
	VRAM   string `json:"vram,omitempty" jsonschema:"Most GPU memory needed, such as 10G. The job may then share a GPU."`
	Mem    string `json:"mem,omitempty" jsonschema:"Required host memory, such as 64G. A command that exceeds it is killed."`
	CPUs   int    `json:"cpus,omitempty" jsonschema:"Minimum host CPU count."`
}

// memory returns the argument mem in bytes, or 0.
func (p PlaceArgs) memory() (int64, error) {
	if p.Mem == "" {
		return 0, nil
	}
	bytes, err := joboption.ParseMemory(p.Mem)
	if err != nil {
		return 0, &failure.Usage{Text: "mem: " + err.Error()}
	}
	return bytes, nil
}

// vramArg returns the argument vram in bytes, or 0.
func vramArg(text string) (int64, error) {
	bytes, err := joboption.ParseVRAM(cmp.Or(text, "0"))
	if err != nil {
		return 0, &failure.Usage{Text: "vram: " + err.Error()}
	}
	return bytes, nil
}

func (p PlaceArgs) placement() job.Placement {
	return job.Placement{Device: p.Device, Select: p.Select, GPUs: p.GPUs, NoGPU: p.NoGPU}
}

type previewArgs struct {
	PlaceArgs
	MaxRuntime string `json:"max_runtime,omitempty" jsonschema:"Time limit of the job, such as 30m or 8h."`
	Sync       string `json:"sync,omitempty" jsonschema:"Project directory whose .rc.yaml applies. Nothing is uploaded."`
	ProjectArgs
}

// preview shows which devices match, who uses them, and when a job would start.
func (t *Tools) preview(ctx context.Context, in previewArgs, _ func(string)) (*Answer, error) {
	var out strings.Builder
	var n notes
	p, err := t.plan(RunArgs{PlaceArgs: in.PlaceArgs, MaxRuntime: in.MaxRuntime, Sync: in.Sync, ProjectArgs: in.ProjectArgs})
	if err != nil {
		return nil, err
	}
	out.WriteString(p.explanation())
	if in.Device != "" {
		for id := range strings.SplitSeq(in.Device, ",") {
			if err := t.previewDevice(ctx, &out, id); err != nil {
				return nil, err
			}
		}
	} else {
		place := p.placement(in.PlaceArgs)
		if err := cmp.Or(place.Complete(), joboption.CheckLimit("max_runtime", p.MaxRuntime)); err != nil {
			return nil, err
		}
		r := t.cluster(&n).Track(ctx, t.conf.Submitter)
		r.AnyGPU = place.AnyGPU
		r.Volumes, r.VolumeSources = p.Volumes, p.VolumeSources
		e, err := r.Explain(client.ExplainOptions{
			Selector: place.Select, Count: place.Count, MaxRuntime: p.MaxRuntime, NoGPU: place.NoGPU, MemoryBytes: p.Memory, CPUs: p.CPUs, VRAMBytes: p.VRAM, Advice: true,
			Hosts: p.Hosts, Priority: p.Priority, Preemptible: p.Preemptible, NeverPreemptible: p.Keep != 0, MinRuntime: job.MinRuntime(p.env()),
			Secrets: len(t.secrets.names) > 0, Setup: p.Setup != "",
		})
		if err != nil {
			return nil, err
		}
		if err := describe.PrintExplanation(&out, e); err != nil {
			return nil, err
		}
		if lines := adviceLines(e); lines != "" {
			out.WriteString(lines[1:] + "\n")
		}
		if len(e.Matching) > 0 {
			fmt.Fprintf(&out, "Usage notes: %s\n", next("status", "id", e.Matching[0]))
		}
	}
	steps := []suggest.Step{callStep("Run a job", "run", "command", blank), callStep("Reserve a GPU", "hold", "reason", blank, "ttl", "1h")}
	out.WriteString(suggest.Text("Nothing was submitted").With(steps...).LayOut() + "\n")
	return &Answer{Message: out.String() + strings.TrimPrefix(n.warningLines()+p.warnings, "\n")}, nil
}

// previewDevice prints the details of a device, and when it is free.
func (t *Tools) previewDevice(ctx context.Context, w io.Writer, id string) error {
	d, err := t.client.Describe(ctx, id)
	if err != nil {
		return err
	}
	if err := describe.PrintDevice(w, d, t.Now(), false); err != nil || d.JobID == "" {
		return err
	}
	holder, err := t.client.JobView(ctx, d.JobID)
	if err != nil {
		return err
	}
	free := "its job has no time limit"
	switch end := holder.LatestEnd(); {
	case d.ClaimedFor != "":
		free = d.ClaimedFor + " gets it next"
	case d.Preemptible:
		free = "its job can be preempted by a regular job"
	case d.Kind == describe.KindHold && holder.Job.EndBy != nil: // a job can take it over
		free = "its hold ends " + describe.AtTheLatest(*holder.Job.EndBy, t.Now()) + " at the latest"
	case !end.IsZero():
		free = "its job ends " + describe.AtTheLatest(end, t.Now()) + " at the latest"
	}
	queue, err := t.client.Rows(ctx, wire.RowQuery{ForDevice: id, Limit: 1})
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "%s: %s; %s in the queue may use it first\n", id, free, textfmt.Count(len(queue.Rows)+queue.More, "job"))
	return nil
}

type StopArgs struct {
	Job string `json:"job" jsonschema:"Full ID of the job, hold or array, such as j-48213 or a-12."`
}

// Stop stops a job or releases a hold, and waits for its end up to job.CancelWait.
func (t *Tools) Stop(ctx context.Context, in StopArgs, _ func(string)) (*Answer, error) {
	if describe.IsArrayID(in.Job) {
		return t.stopArray(ctx, in.Job)
	}
	j, err := t.client.Job(ctx, in.Job)
	if err != nil {
		return nil, err
	}
	if j.ID != in.Job { // reads accept a prefix of an ID
		return nil, failure.NotFound(fmt.Sprintf("no such job %q; use its complete ID", in.Job))
	}
	asked, inside := true, []string(nil)
	if j.Kind == describe.KindHold {
		j, inside, err = t.cluster(nil).Release(ctx, j.ID, t.conf.Submitter, false)
	} else {
		limited, cancel := context.WithTimeout(ctx, job.CancelWait)
		defer cancel()
		r := t.track(ctx, nil)
		r.Job = j
		if asked, err = r.StopJob(limited); asked {
			err = nil // the request was accepted
		}
		j = r.Job
	}
	if err != nil {
		return nil, err
	}
	a := answerFor(j)
	switch {
	case !asked:
		a.Message = fmt.Sprintf("%s had already ended%s", describe.JobName(j), describe.HowEnded(j))
	case a.Ended && len(inside) > 0:
		a.Message = fmt.Sprintf("released %s; its device is free when the jobs inside have stopped: %s", describe.JobName(j), strings.Join(inside, ", "))
	case a.Ended && j.Kind == describe.KindHold && describe.Reported(j):
		a.Message = "released " + describe.JobName(j)
	case a.Ended:
		a.Message = describe.Stop(j)
	default:
		a.Message = fmt.Sprintf("stopping %s. Wait for it to stop: %s", describe.JobName(j), next("output", "job", j.ID, "wait", 30))
	}
	return a, nil
}
